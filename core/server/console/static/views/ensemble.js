/** @file One ensemble: its problems, its members, their output, and the actions on all of them. */

import { attempt, get, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE } from '../lib/format.js';
import { canDeploy, canOperate, canReadLogs } from '../lib/session.js';
import { causesFirst } from '../model/attention.js';
import { isRollingOut, waitingSentence } from '../model/rollout.js';
import { changeButton } from '../ui/dialog.js';
import { nodeLink, serviceBadge, serviceLink } from '../ui/objects.js';
import { badge, card, heading, link, muted } from '../ui/parts.js';
import { riskCalloutWith } from '../ui/problems.js';
import { revision } from '../ui/revisions.js';
import { table } from '../ui/table.js';
import { restoreBackupButton, snapshotButton } from './service/data-actions.js';
import { logsTab } from './service/logs.js';
import { remedyButton } from './service/recovery.js';

/** @returns {import('../lib/page.js').View} */
export function ensembleView(page, name) {
  const logs = logsTab(page, name);
  const load = () => Promise.all([get(`ensembles/${name}`), get('problems', { service: name }), canReadLogs() && attempt(logs.load())]);
  const render = ([{ members }, risks, output]) => [
    heading(name, { parent: link('#/', 'Overview'), state: readyBadge(members), actions: actions(name) }),
    causesFirst(risks.items).map((risk) => riskCalloutWith(risk, remedyButton(risk))),
    card('Members', memberTable(members)),
    output && logs.render(output, members[0]),
  ];
  return { title: name, polls: true, load, render };
}

function readyBadge(members) {
  const ready = members.filter(({ membership }) => membership.ready).length;
  const lacking = ready > members.length / 2 ? 'warn' : 'bad';
  return badge(`${ready} of ${members.length} ready`, ready === members.length ? 'good' : lacking);
}

function memberTable(members) {
  const note = (view) => view.membership.reason ?? (isRollingOut(view) ? waitingSentence(view.rollout.progress) : view.waiting);
  return table({
    label: 'Members',
    rows: members,
    key: ({ service }) => service.name,
    columns: [
      ['Member', ({ service }) => serviceLink(service.name)],
      ['State', (view) => [serviceBadge(view), ' ', view.membership.primary && badge('primary', 'info')]],
      ['Node', ({ membership }) => (membership.node ? nodeLink(membership.node) : muted(NONE))],
      ['Revision', ({ service }) => revision(service.active)],
      ['Note', (view) => note(view) ?? muted(NONE), 'wide'],
    ],
  });
}

function actions(name) {
  const inTurn = 'The members take turns, and the primary is last.';
  return [
    h('a.button', { href: `#/events?service=${name}` }, 'Events'),
    canDeploy(name) && changeButton({
      label: 'Restart',
      title: `Restart ${name}`,
      effect: inTurn,
      send: (options) => write('POST', `services/${name}/restart`, options),
    }),
    canDeploy(name) && changeButton({
      label: 'Roll back',
      title: `Undo the latest deploy of ${name}`,
      effect: `${inTurn} The data stays as it is.`,
      send: (options) => write('POST', `services/${name}/rollback`, { ...options, body: {} }),
    }),
    canDeploy(name) && snapshotButton(name),
    canOperate() && restoreBackupButton(name),
  ];
}

/** The card of the overview with the ensembles among some ServiceViews, if there are any. */
export function ensembleCard(services) {
  const ensembles = Map.groupBy(services.filter((view) => view.membership), (view) => view.membership.ensemble);
  const tile = ([name, members]) => {
    const primary = members.find(({ membership }) => membership.primary);
    const about = primary ? `primary ${primary.service.name} on ${primary.membership.node}` : members.map(({ membership }) => membership.node).join(' ');
    return h('li', { key: name }, h('div', h('b', link(`#/ensembles/${name}`, name)), h('p.muted', about)), readyBadge(members));
  };
  return ensembles.size > 0 && card('Ensembles', h('ul.tiles.padded', [...ensembles].map(tile)));
}
