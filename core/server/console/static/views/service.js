/** @file One service: its load, revisions, instances and rollouts. */

import { get, list, optional, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, dateTime, number, seconds } from '../lib/format.js';
import { canAudit, canDeploy } from '../lib/session.js';
import { failureSentence, hasFailed, isRollingOut, waitingSentence } from '../model/rollout.js';
import { changeButton } from '../ui/dialog.js';
import { input } from '../ui/form.js';
import { instanceTable, loadByInstance, newestRollouts, rolloutLink, rolloutTable, serviceBadge } from '../ui/objects.js';
import { ago, badge, callout, card, code, empty, figures, heading, link, padded } from '../ui/parts.js';
import { riskCallout } from '../ui/problems.js';
import { bands, revision, trafficBar } from '../ui/revisions.js';
import { table } from '../ui/table.js';
import { environmentOf, rollbackButton } from './rollback.js';

/** @returns {import('../lib/page.js').View} */
export function serviceView(page, service) {
  async function load() {
    const [view, revisions, instances, rollouts, routes, measured, risks, environment] = await Promise.all([
      get(`services/${service}`), get(`services/${service}/revisions`),
      list('instances', { service }), list('rollouts', { service }), list('routes', { service }), optional(get('load', { service })),
      get('problems', { service }), environmentOf(service),
    ]);
    return { view, revisions: revisions.items, instances, rollouts: newestRollouts(rollouts), routes, measured, risks: risks.items, environment };
  }
  return { title: service, polls: true, load, render };
}

function render({ view, revisions, instances, rollouts, routes, measured, risks, environment }) {
  const { service } = view;
  const load = measured?.services?.[0] ?? {};
  return [
    heading(service.name, { parent: link('#/', 'Overview'), state: serviceBadge(view), actions: actions(view) }),
    risks.filter((risk) => !/^(rollout_|policy_violated)/.test(risk.code)).map(riskCallout), // those have more details below
    view.rollout && rolloutCallout(view),
    view.violations?.map(({ policy, message }) => callout('warn', `Violates the policy ${policy}`, h('p', message))),
    figures(
      ['Healthy instances', view.healthy, `of ${service.count}`],
      ['Requests per second', number(load.requests), load.errors > 0 && `${number(load.errors)} fail`],
      ['Latency, p99', seconds(load.latency)],
      ['CPU cores', number(load.cpu), load.memory !== undefined && `${bytes(load.memory)} memory`]),
    routes.length > 0 && card('Traffic', view.healthy === 0 && service.count > 0
      ? empty('No healthy instance of the active revision answers requests.')
      : padded(routes.map(({ route }) => trafficBar(route)))),
    card('Instances', instanceTable(instances, loadByInstance(measured))),
    card('Revisions', [rollouts.length > 0 && timeline(rollouts), revisionTable(service, revisions, environment)],
      environment?.services.every(canDeploy) && rollbackButton('Roll back the environment', service.name)),
    card('Rollouts', rolloutTable('Rollouts', rollouts)),
  ];
}

/** The newest rollout, if it is in progress or has failed. */
function rolloutCallout(view) {
  const { rollout, progress } = view.rollout;
  const more = h('p', rolloutLink(rollout, 'Open the rollout'));
  if (hasFailed(rollout)) return callout('warn', failureSentence(rollout), more);
  return isRollingOut(view) && callout('info', waitingSentence(progress) ?? 'A rollout is in progress.', more);
}

function timeline(rollouts) {
  const start = Date.parse(rollouts.at(-1).started);
  return padded(h('div', bands(rollouts, start), h('div.axis', h('span', dateTime(start)), h('span', 'now'))));
}

function actions({ service: { name, count }, scaling }) {
  return [
    h('a.button', { href: `#/events?service=${name}` }, 'Events'),
    canAudit() && h('a.button', { href: `#/audit?object=service/${name}` }, 'Audit log'),
    scaling && h('a.button', { href: `#/scaling/${name}` }, 'Scaling'),
    canDeploy(name) && !scaling && changeButton({
      label: 'Scale',
      title: `Scale ${name}`,
      effect: 'New instances get requests when they are healthy. Surplus instances drain first.',
      details: input('Instances', 'count', { type: 'number', min: 0, required: true, value: count }),
      send: (options, values) => write('POST', `services/${name}/scale`, { ...options, body: { count: Number(values.count) } }),
    }),
    canDeploy(name) && changeButton({
      label: 'Restart',
      title: `Restart ${name}`,
      effect: 'Every instance is replaced by a new one of the same revision.',
      send: (options) => write('POST', `services/${name}/restart`, options),
    }),
  ];
}

function revisionTable(service, rows, environment) {
  function use({ number: to }) {
    if (to === service.active) return badge('active', 'good');
    if (to === service.revision) return badge('desired', 'info');
    return !environment && canDeploy(service.name) && rollbackButton(`${to < service.active ? 'Roll back' : 'Switch'} to r${to}`, service.name, to);
  }
  return table({
    label: 'Revisions',
    rows,
    key: (row) => row.number,
    columns: [
      ['Revision', (row) => revision(row.number)],
      ['Artifact', (row) => code(row.spec.artifact?.source), 'wide'],
      ['Driver', ({ spec: { compute } }) => link(`#/drivers/compute/${compute.driver}`, compute.driver)],
      ['Created', (row) => ago(row.created)],
      ['Use', use, 'number'],
    ],
  });
}
