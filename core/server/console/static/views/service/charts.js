/** @file The load of a service over time, with a mark for each rollout. */

import { attempt, cached, get } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, dateTime, parseDuration, seconds } from '../../lib/format.js';
import { MINUTE } from '../../lib/time.js';
import { hasFailed, rolloutID } from '../../model/rollout.js';
import { chart } from '../../ui/chart.js';
import { periodOf, periodSelect } from '../../ui/form.js';
import { callout, card, empty, padded } from '../../ui/parts.js';
import { colourOf } from '../../ui/revisions.js';

const DEFAULT_PERIOD = '1h';

/** @type {(import('../../ui/chart.js').Options & {series: import('../../ui/chart.js').Series[]})[]} */
const CHARTS = [
  {
    series: [
      { label: 'Requests per second', field: 'requests', look: 'line' },
      { label: 'Errors', field: 'errors', look: 'alarm' },
    ],
  },
  { series: [{ label: 'Latency, p99', field: 'latency', look: 'line' }], format: seconds },
  { series: [{ label: 'CPU cores', field: 'cpu', look: 'line' }] },
  { series: [{ label: 'Memory', field: 'memory', look: 'line' }], format: bytes, grid: 'binary' },
];

/** Returns a function that reads the LoadHistory. A long period is costly and changes slowly, so it is read rarely. */
export function historyReader(page, service) {
  const read = cached((window) => get(`services/${service}/load`, { window }));
  return () => {
    const window = periodOf(page, DEFAULT_PERIOD);
    return attempt(read(window, Math.min(parseDuration(window) / 1000, MINUTE)));
  };
}

function markOf(rollout) {
  const { started: at, to } = rollout;
  const title = `Rollout ${rolloutID(rollout)} of revision ${to} began at ${dateTime(at)}`;
  if (hasFailed(rollout)) return { at, label: `r${to} ✕`, title: `${title}, and failed`, look: 'bad' };
  return { at, label: `r${to}`, title, look: colourOf(to) };
}

function charts({ error, from, to, step, points, missing = {} }, rollouts) {
  if (error) return empty(error.message, error.hint && `: ${error.hint}`);
  if (points.length === 0) return empty('There are no measurements in this period.');
  const marks = rollouts.map(markOf).reverse();
  const oldest = Math.min(Date.parse(points[0].at), ...marks.map(({ at }) => Date.parse(at)));
  const period = { start: Math.max(Date.parse(from), oldest - 1), end: Date.parse(to), maxStep: parseDuration(step) };
  return padded(
    Object.entries(missing).map(([node, why]) => callout('warn', `The measurements of ${node} are missing: ${why}`)),
    h('div.columns.charts', CHARTS.map(({ series, ...options }) => points.some((point) => series[0].field in point) &&
      chart(points, series, { grid: 'decimal', marks, ...period, ...options }))));
}

/** The rollouts are newest first. */
export function historyCard(page, history, rollouts) {
  return card('Load and deploys', charts(history, rollouts), periodSelect(page, DEFAULT_PERIOD));
}
