/** @file What a service runs and what has changed: its load, routes, instances, revisions and rollouts. */

import { get, list, optional } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, dateTime, number, seconds } from '../../lib/format.js';
import { canDeploy } from '../../lib/session.js';
import { hasFailed, hasNeverServed } from '../../model/rollout.js';
import { inContext, instanceState } from '../../model/states.js';
import { instanceTable, loadByInstance, newestRollouts, rolloutTable } from '../../ui/objects.js';
import { ago, badge, card, code, columns, figures, link, padded } from '../../ui/parts.js';
import { bands, revision } from '../../ui/revisions.js';
import { table } from '../../ui/table.js';
import { environmentOf, rollbackButton } from '../rollback.js';
import { historyCard, historyReader } from './charts.js';
import { callsCard, loadCallees, trafficCard } from './traffic.js';

/** @returns {import('../service.js').Tab} */
export function summaryTab(page, service) {
  const readHistory = historyReader(page, service);

  async function load() {
    const [stored, instances, rollouts, routes, measured, environment, history, nodes] = await Promise.all([
      get(`services/${service}/revisions`), list('instances', { service }),
      list('rollouts', { service }).then(newestRollouts), list('routes', { service }),
      optional(get('load', { service })), environmentOf(service), readHistory(), optional(list('cluster/nodes')),
    ]);
    const revisions = stored.items;
    const callees = await loadCallees(revisions);
    return { revisions, instances, rollouts, routes, measured, environment, history, nodes, callees };
  }

  function render({ revisions, instances, rollouts, routes, measured, environment, history, nodes, callees }, view) {
    const current = measured?.services?.[0] ?? {};
    const active = revisions.find((one) => one.number === (view.service.active || view.service.revision));
    const shown = inContext(instances, [view], nodes ?? []);
    const warm = shown.filter((one) => instanceState(one) === 'warm').length;
    return [
      figures(
        ['Healthy instances', view.healthy, [`of ${view.service.count}`, warm > 0 && `, and ${warm} warm`]],
        ['Requests per second', number(current.requests), current.errors > 0 && `${number(current.errors)} fail`],
        ['Latency, p99', seconds(current.latency)],
        ['CPU cores', number(current.cpu), current.memory !== undefined && `${bytes(current.memory)} memory`]),
      historyCard(page, history, rollouts),
      columns(trafficCard(view, routes, nodes), callsCard(routes, callees, active?.spec.calls)),
      card('Instances', instanceTable(shown, loadByInstance(measured))),
      card('Revisions',
        [rollouts.length > 0 && timeline(rollouts), revisionTable(view.service, revisions, rollouts, environment)],
        environment?.services.every(canDeploy) && rollbackButton('Roll back the environment', service)),
      card('Rollouts', rolloutTable('Rollouts', rollouts)),
    ];
  }
  return { load, render };
}

function timeline(rollouts) {
  const start = Date.parse(rollouts.at(-1).started);
  return padded(h('div', bands(rollouts, start), h('div.axis', h('span', dateTime(start)), h('span', 'now'))));
}

function revisionTable(service, rows, rollouts, environment) {
  function use({ number: to }) {
    if (to === service.active) return badge('active', 'good');
    if (to === service.revision) return badge('desired', 'info');
    if (hasNeverServed(rollouts, to)) return badge('never served');
    const label = `${to < service.active ? 'Roll back' : 'Switch'} to r${to}`;
    return !environment && canDeploy(service.name) && rollbackButton(label, service.name, to);
  }
  function name({ number: to }) {
    const latest = rollouts.find((rollout) => rollout.to === to);
    return [
      link(`#/services/${service.name}/declaration?revision=${to}`, revision(to)),
      latest && hasFailed(latest) && [' ', badge('failed')],
    ];
  }
  return table({
    label: 'Revisions',
    rows,
    key: (row) => row.number,
    columns: [
      ['Revision', name],
      ['Artifact', (row) => code(row.spec.artifact?.source), 'wide'],
      ['Driver', ({ spec: { compute } }) => link(`#/drivers/compute/${compute.driver}`, compute.driver)],
      ['Created', (row) => ago(row.created)],
      ['Use', use, 'number'],
    ],
  });
}
