/** @file Patches of services and machines: planned, running and finished ones. */

import { list, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE, period } from '../lib/format.js';
import { canDeploy, canOperate } from '../lib/session.js';
import { newestFirst } from '../lib/time.js';
import { changeButton } from '../ui/dialog.js';
import { checkbox } from '../ui/form.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, card, code, empty, heading, link, muted, withCommands } from '../ui/parts.js';
import { loadRisks, riskCallout } from '../ui/problems.js';
import { table } from '../ui/table.js';

/** @returns {import('../lib/page.js').View} */
export function patchesView() {
  const load = () => Promise.all([list('patches'), list('patchings'), loadRisks('vulnerabilities', 'machine')]);
  const render = ([patches, automatic, risks]) => [
    heading('Patches', {
      about: 'Replacements of vulnerable artifacts, and updates of machines.',
      actions: canOperate() && [
        planButton('Plan for services', 'all vulnerable services', {}),
        planButton('Plan for machines', 'the machines that need an update or a restart', { all_nodes: true }),
      ],
    }),
    risks.map(riskCallout),
    newestFirst(patches, 'started').map(patchCard),
    patches.length === 0 && card('No patches', empty('Nothing was planned or patched yet.')),
    automatic.length > 0 && card('Settings of services', settingsTable(automatic)),
  ];
  return { title: 'Patches', load, render };
}

/** A button that plans a patch, and then shows it. `body` is a PatchRequest. */
export function planButton(label, subject, body) {
  async function send(options) {
    const patch = await write('POST', 'patches', { ...options, body });
    location.hash = '#/patches';
    return patch;
  }
  return changeButton({ label, title: `Plan a patch of ${subject}`, effect: 'This changes nothing yet.', send });
}

const stepsOf = ({ steps, nodes }) => [...(steps ?? []), ...(nodes ?? [])];

function change({ from, to, restart, note, rollout }) {
  const name = ({ source, digest }) => code(to?.source === from.source ? `${source} ${digest?.slice(0, 19)}` : source);
  return [
    from && h('p', name(from), to?.source && [' → ', name(to)]),
    restart && h('p', restart.join('; ')),
    note && h('p.muted', withCommands({ hint: note })),
    rollout && link(`#/rollouts/${rollout}`, `Rollout ${rollout}`),
  ];
}

function patchCard(patch) {
  const { id, state, started, reason, vulnerability } = patch;
  const mayChange = stepsOf(patch).every(({ service }) => (service ? canDeploy(service) : canOperate()));
  return card([`Patch ${id} `, badge(state)], table({
    label: `Steps of ${id}`,
    rows: stepsOf(patch),
    columns: [
      ['Where', (step) => (step.service ? serviceLink(step.service) : `node ${step.node}`)],
      ['State', (step) => badge(step.state)],
      ['Change', change, 'wide'],
      ['Fixes', (step) => step.fixes?.join(', ') ?? NONE],
    ],
  }), [muted([vulnerability, reason].map((text) => text && `${text} · `), ago(started)), mayChange && buttons(patch)]);
}

function buttons(patch) {
  const { id, state, nodes } = patch;
  const pending = stepsOf(patch).filter((step) => ['scanning', 'ready'].includes(step.state));
  return [
    ['planned', 'running'].includes(state) && changeButton({
      label: 'Withdraw',
      title: `Withdraw the patch ${id}`,
      effect: 'No further step begins. Rollouts in progress continue.',
      send: (options) => write('DELETE', `patches/${id}`, options),
    }),
    state === 'planned' && pending.length > 0 && changeButton({
      label: 'Run',
      kind: 'primary',
      title: `Run the patch ${id}`,
      effect: nodes
        ? 'One machine after the other is drained, updated and checked.'
        : 'Each service gets a rollout. If that fails, it keeps its artifact.',
      details: [
        pending.map((step) => h('div', h('h3', step.service ?? `node ${step.node}`), change(step))),
        checkbox('Also outside the maintenance windows', 'now'),
      ],
      send: (options, { now }) => write('POST', `patches/${id}/run`, { ...options, query: { any_time: Boolean(now) } }),
    }),
  ];
}

function settingsTable(rows) {
  return table({
    label: 'Settings of services',
    rows,
    columns: [
      ['Service', (row) => serviceLink(row.service)],
      ['Automatic', ({ spec }) => spec.auto ?? NONE],
      ['Follows', ({ spec }) => spec.follow ?? NONE],
      ['Maximum age', ({ spec }) => period(spec.max_age ?? NONE)],
      ['Windows', ({ spec }) => spec.windows?.map(({ name }) => name).join(', ') ?? 'any time', 'wide'],
    ],
  });
}
