/** @file The scaling of one service: load and instances over time, decisions with their explanations, and the simulator. */

import { get, post, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { dateTime, NONE, number, percent, period, seconds } from '../lib/format.js';
import { canDeploy } from '../lib/session.js';
import { recentVersions } from '../model/history.js';
import { chart } from '../ui/chart.js';
import { changeButton } from '../ui/dialog.js';
import { form, input, periodSelect, submit } from '../ui/form.js';
import { badge, callout, card, empty, figures, heading, link, muted, padded, problem } from '../ui/parts.js';
import { table } from '../ui/table.js';

const DEFAULT_PERIOD = '15m';
/** By measure. The API has CPU and memory as shares of the limit. */
const FORMATS = { cpu: percent, memory: percent, latency: seconds };
const UNITS = { cpu: ' (1 is 100%)', memory: ' (1 is 100%)', latency: ' in seconds' };

/** The mode of a ScalingView. */
export function scalingBadge({ override, spec }) {
  if (override) return badge('suspended', 'warn');
  return spec.mode === 'act' ? badge('automatic', 'good') : badge('observing');
}

/** @returns {import('../lib/page.js').View} */
export function scalingView(page, service) {
  let decisions = [];

  async function load() {
    const { scaling, decision, last } = await get(`services/${service}/scaling`);
    if (last && last.at !== decisions[0]?.at) decisions = await recentVersions('scale_decision', service, last);
    // A simulation also has the real load and count.
    const isTrial = 'max' in page.query;
    const scale = trialSpec(scaling.spec, page.query);
    const since = page.query.since ?? DEFAULT_PERIOD;
    const simulation = await post(`services/${service}/scaling/simulate`, { scale, since }).catch((error) => ({ error }));
    return { scaling, decision, simulation, isTrial };
  }

  function render({ scaling, decision, simulation, isTrial }) {
    const { override, min, max } = scaling;
    return [
      heading(service, {
        parent: link('#/scaling', 'Scaling'),
        state: scalingBadge(scaling),
        about: `Scales between ${min} and ${max} instances.`,
        actions: [h('a.button', { href: `#/services/${service}` }, 'Service'), canDeploy(service) && overrideButton(scaling)],
      }),
      callout('info', decision.text, override && h('p', `Suspended by ${override.by} until ${dateTime(override.until)}. `, override.reason)),
      card('Load and instances', history(simulation, isTrial), periodSelect(page, DEFAULT_PERIOD)),
      card('Simulator',
        padded(simulatorForm(page, trialSpec(scaling.spec, page.query)), isTrial && (problem(simulation.error) ?? outcome(simulation))),
        isTrial ? link(`#/scaling/${service}`, 'Reset') : muted('Replays the recorded load with other settings. It changes nothing.')),
      card('Targets', readingTable(scaling.spec, decision.readings)),
      card('Decisions', decisionTable(decisions)),
    ];
  }
  return { title: `Scaling of ${service}`, kinds: ['scaling', 'scale_decision'], polls: true, load, render };
}

/** Returns a ScaleSpec with the settings of the simulator, which are in the address. */
function trialSpec(spec, query) {
  return {
    ...spec,
    min: Number(query.min ?? spec.min),
    max: Number(query.max ?? spec.max),
    in: { ...spec.in, window: query.window ?? spec.in.window },
    targets: spec.targets?.map((target) => ({ ...target, value: Number(query[`target.${target.name}`] ?? target.value) })),
  };
}

function history({ steps, error }, isTrial) {
  if (error) return empty(error.message, ' ', error.hint);
  if (!(steps?.length > 1)) return empty('There are not enough measurements yet.');
  return padded(chart(steps, [
    { label: 'Load, in instances', field: 'load', look: 'area' },
    { label: 'Instances', field: 'was', look: 'line' },
    isTrial && { label: 'Simulated', field: 'count', look: 'dashed' },
  ].filter(Boolean)));
}

function simulatorForm(page, spec) {
  const numeric = (label, name, value, step) => input(label, name, { type: 'number', min: 0, step, required: true, value });
  return form('inline', (values) => page.reload(values),
    numeric('Minimum', 'min', spec.min),
    numeric('Maximum', 'max', spec.max),
    spec.targets?.map(({ name, measure, value }) => numeric(`Target ${name}${UNITS[measure] ?? ''}`, `target.${name}`, value, 'any')),
    input('Scale in after', 'window', { required: true, value: period(spec.in.window) }),
    submit('Simulate'));
}

function outcome(simulation) {
  return figures(
    ['Instance hours', number(simulation.hours), `instead of ${number(simulation.was_hours)}`],
    ['Time with too few instances', period(simulation.short), `instead of ${period(simulation.was_short)}`],
    ['Changes of the count', simulation.changes]);
}

function readingTable({ targets = [], steps = [] }, rows) {
  const measures = new Map([...targets, ...steps].map(({ name, measure }) => [name, measure]));
  /** @returns {import('../ui/table.js').Column} */
  const column = (title, valueOf) => [title, (row) => (FORMATS[measures.get(row.name)] ?? number)(valueOf(row)), 'number'];
  return table({
    label: 'Targets',
    rows,
    columns: [
      ['Name', (row) => [row.name, ' ', muted(row.failure ?? row.partial)], 'wide'],
      column('Load per instance', (row) => (row.instances && !row.failure ? row.load / row.instances : undefined)),
      column('Target', (row) => row.value),
      column('Scales out above', (row) => row.out_above),
      column('Scales in below', (row) => row.in_below),
      ['Wants instances', (row) => (row.failure ? NONE : row.wants), 'number'],
    ],
  });
}

function decisionTable(rows) {
  return table({
    label: 'Decisions',
    rows,
    none: 'The count has not changed yet.',
    columns: [
      ['Time', (row) => muted(dateTime(row.at))],
      ['Instances', (row) => h('b', `${row.from} → ${row.to}`)],
      ['Explanation', (row) => row.text, 'wide'],
    ],
  });
}

function overrideButton({ service, count, override }) {
  const path = `services/${service}/scaling/override`;
  if (override) {
    return changeButton({
      label: 'Resume',
      title: `Resume the scaling of ${service}`,
      effect: 'The number of instances follows the load again.',
      send: (options) => write('DELETE', path, options),
    });
  }
  return changeButton({
    label: 'Suspend',
    title: `Suspend the scaling of ${service}`,
    effect: 'The service has a fixed number of instances for a while.',
    details: [
      input('Instances', 'count', { type: 'number', min: 0, required: true, value: count }),
      input('Duration', 'duration', { required: true, value: '1h' }),
    ],
    send: (options, values) => write('POST', path, { ...options, body: { count: Number(values.count), for: values.duration } }),
  });
}
