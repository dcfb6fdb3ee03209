/** @file The nodes of the cluster, with their targets, their machines, and what the loss of each would cost. */

import { attempt, cached, get, list, optional, queryString, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count, NONE, number } from '../lib/format.js';
import { canCheckCluster, canOperate } from '../lib/session.js';
import { SECOND } from '../lib/time.js';
import { causesFirst } from '../model/attention.js';
import { isSilent, nodeRole, nodeState } from '../model/states.js';
import { changeButton, plannedButton } from '../ui/dialog.js';
import { nodeLink } from '../ui/objects.js';
import { ago, badge, card, code, figures, heading, link, meter, padded, problem, withCommands } from '../ui/parts.js';
import { riskCallout } from '../ui/problems.js';
import { table } from '../ui/table.js';

/** @returns {import('../lib/page.js').View} */
export function nodesView() {
  const check = cached(() => get('cluster/check')); // it plans the placement once for each node
  const load = () => Promise.all([
    list('cluster/nodes'), optional(get('cluster/status')), optional(get('usage')),
    canCheckCluster() && attempt(check('', 10 * SECOND)),
  ]);
  return { title: 'Nodes', kinds: ['node', 'node_status', 'member'], polls: true, load, render };
}

const render = ([rows, cluster, usage, losses]) => [
  heading('Nodes', { about: 'Every node has the whole state. The voters elect the leader.' }),
  causesFirst(cluster?.risks ?? []).filter((risk) => !risk.service).map(riskCallout),
  cluster && figures(
    ['Leader', cluster.leader || 'none', `term ${cluster.term}`],
    ['Voters', cluster.voters, `quorum ${cluster.quorum}`],
    ['Failures that the cluster survives', Math.max(cluster.tolerates, 0)]),
  card(count(rows.length, 'node'), table({
    label: 'Nodes',
    rows,
    key: (row) => row.name,
    columns: [
      ['Node', (row) => nodeLink(row.name)],
      ['State', (row) => badge(nodeState(row))],
      ['Role', (row) => nodeRole(row) ?? NONE],
      ['Address', (row) => row.member?.address ?? NONE],
      ['Runs', (row) => link(`#/instances${queryString({ node: row.name })}`, isSilent(row) ? 'unknown' : count(row.instances, 'instance'))],
      ['Targets', (row) => h('div.row', row.node?.targets?.map(targetLink)), 'wide'],
      ['Version', (row) => row.node?.version],
      ['Started', (row) => ago(row.node?.started)],
      canOperate() && ['Action', (row) => row.member?.state === 'active' && drainButton(row), 'number'],
    ],
  })),
  usage && card('Machines', table({
    label: 'Machines',
    rows: usage.items,
    columns: [
      ['Node', (row) => h('b', row.node)],
      ['CPU', cpuMeter],
      ['Memory', memoryMeter],
      ['Disks', diskMeters, 'wide'],
    ],
  })),
  losses && card('If a node is lost', lossTable(losses)),
];

const spaceUsed = (free, size, ...more) => meter(1 - free / size, `${bytes(size - free)} of ${bytes(size)} used`, more);
export const cpuMeter = ({ cpu, cores }) => meter(cpu / cores, `${number(cpu)} of ${count(cores, 'core')} busy`);
export const memoryMeter = ({ memory, memory_available: free }) => spaceUsed(free, memory);
export const diskMeters = ({ disks }) => disks?.map(({ path, free, size }) => spaceUsed(free, size, ' in ', code(path)));

function lossTable({ risks, error }) {
  if (error) return padded(problem(error));
  return table({
    label: 'Losses',
    rows: risks,
    columns: [
      ['Node', (row) => h('b', row.node ?? 'all')],
      ['Severity', (row) => badge(row.severity)],
      ['Consequence', (row) => [h('p', row.message), row.hint && h('p.muted', withCommands(row))], 'wide'],
    ],
  });
}

export function targetLink({ kind, driver, name, healthy }) {
  return link(`#/drivers/${kind}/${driver}`, `${driver}/${name}`, !healthy && [' ', badge('unhealthy')]);
}

export function drainButton({ name, member }) {
  const send = (options) => write(member.drain ? 'DELETE' : 'POST', `nodes/${name}/drain`, options);
  if (member.drain) return changeButton({ label: 'End drain', title: `End the drain of ${name}`, effect: 'The node gets new instances again.', send });
  const line = ({ service, instances, pinned }) =>
    h('p', h('b', service), `: ${count(instances, 'instance')}`, pinned && ` cannot move: ${pinned}`);
  return plannedButton('Drain', async () => ({
    title: `Drain ${name}`,
    effect: 'Its instances are replaced on other nodes, and it gets no new ones.',
    details: h('div', (await get(`nodes/${name}/drain`)).left?.map(line)),
    send,
  }));
}
