/** @file A chart of values over time. */

import { h } from '../lib/dom.js';
import { clock, dateTime, number } from '../lib/format.js';
import { HOUR } from '../lib/time.js';

const GRID_LINES = 4;

/** Each returns a round distance between grid lines that is larger than its argument. */
const GRIDS = {
  whole: (least) => Math.floor(least) + 1,
  binary: (least) => 2 ** (Math.floor(Math.log2(least || 1)) + 1),
  decimal(least) {
    const unit = 10 ** Math.floor(Math.log10(Math.max(least, 0.001)));
    return unit * ([1, 2, 5].find((factor) => factor * unit > least) ?? 10);
  },
};

/** @type {number | undefined} Where the pointer is in all charts, from 0 at the left to 1. */
let pointer;

function onpointermove({ clientX, currentTarget }) {
  const { left, width } = currentTarget.getBoundingClientRect();
  pointer = (clientX - left) / width;
}

/** Splits the samples with a field into runs without gaps. */
function runsOf(samples, field, maxStep) {
  const runs = [];
  let previous = NaN;
  for (const sample of samples.filter((one) => one[field] !== undefined)) {
    if (Date.parse(sample.at) - previous <= maxStep) runs[runs.length - 1].push(sample);
    else runs.push([sample]);
    previous = Date.parse(sample.at);
  }
  return runs;
}

/**
 * @typedef {{label: string, field: string, look: 'area' | 'line' | 'dashed' | 'alarm'}} Series
 * @typedef {object} Options
 * @property {number} [start] Default: the time of the first sample.
 * @property {number} [end] Default: the time of the last sample.
 * @property {number} [maxStep] Samples that are more milliseconds apart have a gap between them.
 * @property {(value: number) => string} [format]
 * @property {keyof typeof GRIDS} [grid]
 * @property {{at: string, label: string, title: string, look: string}[]} [marks] Events, as vertical lines.
 */

/**
 * Draws series as steps. The legend has the values under the pointer, or else the latest ones.
 * @param {{at: string}[]} samples Oldest first. At least one, or two without `start`.
 * @param {Series[]} series
 * @param {Options} options
 */
export function chart(samples, series, options = {}) {
  const { start = Date.parse(samples[0].at), end = Date.parse(samples[samples.length - 1].at) } = options;
  const { maxStep = Infinity, format = number, grid = 'whole', marks = [] } = options;
  const peak = (field) => samples.reduce((most, sample) => Math.max(most, sample[field] ?? 0), 0);
  const top = GRID_LINES * GRIDS[grid](Math.max(...series.map(({ field }) => peak(field))) / GRID_LINES);
  const x = ({ at }) => (100 * (Date.parse(at) - start)) / (end - start);
  const y = (value) => 100 - (100 * value) / top;
  const ticks = Array.from({ length: GRID_LINES + 1 }, (_, i) => top - (i * top) / GRID_LINES);
  const time = end - start > 12 * HOUR ? (at) => dateTime(at).slice(5, 16) : clock;
  const chosen = samples.findLast((sample) => x(sample) <= 100 * (pointer ?? 1)) ?? samples[0];
  const shownMarks = marks.filter((mark) => x(mark) >= 0 && x(mark) <= 100);
  const summary = [
    ...series.map(({ label, field }) => `${label}: at most ${format(peak(field))}`),
    ...shownMarks.map((mark) => mark.title),
  ].join('. ');

  const outline = ({ field, look }) => runsOf(samples, field, maxStep).map((run) => {
    const steps = run.map((sample) => `H${x(sample)}V${y(sample[field])}`).join('');
    return `M${x(run[0])} ${y(run[0][field])}${steps}${look === 'area' ? `V100H${x(run[0])}Z` : ''}`;
  }).join('');
  const flag = (mark) =>
    h('span.flag', { class: mark.look, style: { left: `${x(mark)}%` } }, h('b', { title: mark.title }, mark.label));
  return h('div.chart',
    h('ul.legend',
      series.map(({ label, field, look }) => h('li', { class: look }, `${label} `, h('b', format(chosen[field])))),
      h('li.muted', `at ${time(chosen.at)}`)),
    h('div.axis.vertical', { 'aria-hidden': 'true' }, ticks.map((tick) => h('span', format(tick)))),
    h('div.plot', { role: 'img', 'aria-label': summary, onpointermove, onpointerleave: () => (pointer = undefined) },
      h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' },
        h('path.grid', { d: ticks.map((tick) => `M0 ${y(tick)}H100`).join('') }),
        series.map((one) => h('path', { class: one.look, d: outline(one) })),
        pointer !== undefined && h('path.cursor', { d: `M${x(chosen)} 0V100` })),
      shownMarks.map(flag)),
    h('div.axis', [start, (start + end) / 2, end].map((at) => h('span', time(at)))));
}
