/** @file One service: its problems, its actions, and one of the tabs in the folder service. */

import { attempt, get, list, optional, statusOf, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { canAudit, canDeploy, canReadLogs } from '../lib/session.js';
import { causesFirst } from '../model/attention.js';
import { failureSentence, formerRevision, hasFailed, isRollingOut, waitingSentence } from '../model/rollout.js';
import { changeButton } from '../ui/dialog.js';
import { input } from '../ui/form.js';
import { rolloutLink, serviceBadge } from '../ui/objects.js';
import { callout, heading, link, problem } from '../ui/parts.js';
import { riskCalloutWith } from '../ui/problems.js';
import { rollbackButton } from './rollback.js';
import { dataTab } from './service/data.js';
import { declarationTab } from './service/declaration.js';
import { logsTab } from './service/logs.js';
import { remedyButton } from './service/recovery.js';
import { summaryTab } from './service/summary.js';
import { tasksTab } from './service/tasks.js';
import { vulnerabilitiesTab } from './vulnerabilities.js';

/**
 * @typedef {object} Tab
 * @property {() => Promise<Data>} load
 * @property {(data: Data, view: Data) => import('../lib/dom.js').Content} render Also gets the ServiceView.
 */

const TABS = [
  { name: '', label: 'Summary', create: summaryTab },
  { name: 'logs', label: 'Logs', create: logsTab, isAllowed: canReadLogs },
  { name: 'declaration', label: 'Declaration', create: declarationTab },
  { name: 'tasks', label: 'Tasks', create: tasksTab },
  { name: 'data', label: 'Data', create: dataTab },
  { name: 'vulnerabilities', label: 'Vulnerabilities', create: vulnerabilitiesTab },
];

/** @returns {import('../lib/page.js').View} */
export function serviceView(page, service, tabName = '') {
  const current = TABS.find(({ name }) => name === tabName) ?? TABS[0];
  const tab = current.create(page, service);
  const tabLink = ({ name, label, isAllowed = () => true }) => isAllowed() &&
    h('a', { href: `#/services/${service}/${name}`, 'aria-current': name === current.name && 'page' }, label);

  /** Problems and backup jobs name an ensemble as they name a service. */
  async function leaveForEnsemble(error) {
    const isEnsemble = statusOf(error) === 404 && await optional(get(`ensembles/${service}`));
    if (isEnsemble && !page.signal.aborted) location.replace(`#/ensembles/${service}`);

    // A hint about logs may name an instance.
    const isInstance = statusOf(error) === 404 && tabName === 'logs' && await optional(get(`instances/${service}`));
    if (isInstance && !page.signal.aborted) location.replace(`#/instances/${service}`);
    throw error;
  }

  // A tab that cannot be read must not hide the problems.
  const load = () => Promise.all([get(`services/${service}`), get('problems', { service }), attempt(tab.load()), optional(list('rollouts', { service }))])
    .catch(leaveForEnsemble);
  const render = ([view, risks, data, rollouts]) => [
    heading(service, { parent: parentLink(view), state: serviceBadge(view), actions: actions(view, rollouts) }),
    causesFirst(risks.items).filter(({ code }) => !/^(rollout_|policy_violated)/.test(code)) // those are below
      .map((risk) => riskCalloutWith(risk, remedyButton(risk))),
    view.rollout && rolloutCallout(view),
    view.violations?.map(({ policy, message }) => callout('warn', `Violates the policy ${policy}`, h('p', message))),
    h('div.tabs', { role: 'navigation', 'aria-label': 'Parts of the service' }, TABS.map(tabLink)),
    problem(data.error) ?? tab.render(data, view),
  ];
  return { title: service, polls: true, load, render };
}

const parentLink = ({ membership: m }) => (m ? link(`#/ensembles/${m.ensemble}`, `Ensemble ${m.ensemble}`) : link('#/', 'Overview'));

/** The newest rollout, if it is in progress or has failed. */
function rolloutCallout(view) {
  const { rollout, progress } = view.rollout;
  const more = h('p', rolloutLink(rollout, 'Open the rollout'));
  if (hasFailed(rollout)) return callout('warn', failureSentence(rollout), more);
  return isRollingOut(view) && callout('info', waitingSentence(progress) ?? 'A rollout is in progress.', more);
}

function actions({ service: { name, count, maintenance, active }, scaling, routes }, rollouts = []) {
  const former = formerRevision(rollouts.map((view) => view.rollout), active);
  const command = (verb, options, body) => write('POST', `services/${name}/${verb}`, { ...options, body });
  const hasPages = maintenance || routes?.some((route) => route.protocol === 'http' && !route.link);
  return [
    h('a.button', { href: `#/events?service=${name}` }, 'Events'),
    canAudit() && h('a.button', { href: `#/audit?object=service/${name}` }, 'Audit log'),
    scaling && h('a.button', { href: `#/scaling/${name}` }, 'Scaling'),
    canDeploy(name) && !scaling && changeButton({
      label: 'Scale',
      title: `Scale ${name}`,
      effect: 'New instances get requests when they are healthy. Surplus instances drain first.',
      details: input('Instances', 'count', { type: 'number', min: 0, required: true, value: count }),
      send: (options, values) => command('scale', options, { count: Number(values.count) }),
    }),
    canDeploy(name) && changeButton({
      label: 'Restart',
      title: `Restart ${name}`,
      effect: 'Every instance is replaced by a new one of the same revision.',
      send: (options) => command('restart', options),
    }),
    canDeploy(name) && hasPages && changeButton({
      label: maintenance ? 'End maintenance' : 'Begin maintenance',
      title: `${maintenance ? 'End' : 'Begin'} the maintenance of ${name}`,
      effect: maintenance
        ? 'Requests reach the instances again.'
        : 'Its HTTP routes answer with the maintenance page. The instances keep running.',
      send: (options) => command('maintenance', options, { on: !maintenance }),
    }),
    canDeploy(name) && former > 0 && rollbackButton('Roll back', name, former),
  ];
}
