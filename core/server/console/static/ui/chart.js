/** @file A chart of values over time. */

import { h } from '../lib/dom.js';
import { clock, dateTime, number } from '../lib/format.js';
import { HOUR } from '../lib/time.js';

const GRID_LINES = 4;

/** @type {number | undefined} Where the pointer is, from 0 at the left to 1. */
let pointer;

function onpointermove({ clientX, currentTarget }) {
  const { left, width } = currentTarget.getBoundingClientRect();
  pointer = (clientX - left) / width;
}

/**
 * Draws series as steps. The legend has the values under the pointer, or else the latest ones.
 * @param {{at: string}[]} samples At least two, oldest first.
 * @param {{label: string, field: string, look: 'area' | 'line' | 'dashed'}[]} series
 */
export function chart(samples, series) {
  const [start, end] = [Date.parse(samples[0].at), Date.parse(samples[samples.length - 1].at)];
  const peak = (field) => samples.reduce((most, sample) => Math.max(most, sample[field]), 0);
  const top = GRID_LINES * (Math.floor(Math.max(...series.map(({ field }) => peak(field))) / GRID_LINES) + 1);
  const x = (sample) => (100 * (Date.parse(sample.at) - start)) / (end - start);
  const y = (value) => 100 - (100 * value) / top;
  const ticks = Array.from({ length: GRID_LINES + 1 }, (_, i) => top - (i * top) / GRID_LINES);
  const time = end - start > 12 * HOUR ? dateTime : clock;
  const chosen = samples.findLast((sample) => x(sample) <= 100 * (pointer ?? 1)) ?? samples[0];
  const summary = series.map(({ label, field }) => `${label}: at most ${number(peak(field))}`).join('. ');

  function outline({ field, look }) {
    const steps = samples.map((sample) => `H${x(sample)}V${y(sample[field])}`).join('');
    return `M0 ${y(samples[0][field])}${steps}${look === 'area' ? 'V100H0Z' : ''}`;
  }
  const plot = { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': summary };
  return h('div.chart',
    h('ul.legend',
      series.map(({ label, field, look }) => h('li', { class: look }, `${label} `, h('b', number(chosen[field])))),
      h('li.muted', `at ${time(chosen.at)}`)),
    h('div.axis.vertical', { 'aria-hidden': 'true' }, ticks.map((tick) => h('span', number(tick)))),
    h('svg', { ...plot, onpointermove, onpointerleave: () => (pointer = undefined) },
      h('path.grid', { d: ticks.map((tick) => `M0 ${y(tick)}H100`).join('') }),
      series.map((one) => h('path', { class: one.look, d: outline(one) })),
      pointer !== undefined && h('path.cursor', { d: `M${x(chosen)} 0V100` })),
    h('div.axis', [start, (start + end) / 2, end].map((at) => h('span', time(at)))));
}
