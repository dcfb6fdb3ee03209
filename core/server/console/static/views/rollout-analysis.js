/** @file The measurements that decide about a rollout, with their limits. */

import { h } from '../lib/dom.js';
import { clock, number, percent, seconds } from '../lib/format.js';
import { currentStep } from '../model/rollout.js';
import { badge, card, facts, muted, padded } from '../ui/parts.js';
import { colourOf } from '../ui/revisions.js';

/** The built-in measures. Every other name is a query. */
const MEASURES = new Map([
  ['errors', { label: 'Failed requests', format: percent }],
  ['p50', { label: 'Latency, median', format: seconds }],
  ['p99', { label: 'Latency, p99', format: seconds }],
  ['cpu', { label: 'CPU per request', format: seconds }],
]);

/** Returns the result of the current step, or else its measurements so far, or else the result of an earlier step. */
export function latestVerdict(rollout, stored, interim) {
  const isDecided = stored && stored.step === interim?.step && stored.since === interim.since;
  return !isDecided && interim?.comparisons ? interim : (stored ?? rollout.verdicts?.at(-1));
}

/** Shows a Verdict of a rollout, and without one the declared limits. A rollout without an analysis has no card. */
export function analysisCard(rollout, verdict) {
  const spec = currentStep(rollout).analysis ?? rollout.steps?.find((step) => step.analysis)?.analysis;
  if (!spec) return undefined;
  if (!verdict?.comparisons) return card('Measurements', padded(h('p.muted', verdict?.text ?? 'No measurements yet. These are the limits:'), limits(spec)));

  const { weight } = rollout.steps[verdict.step];
  return card('Measurements',
    padded(verdict.comparisons.map((one) => comparison(rollout, one)), h('p.muted', verdictSentence(verdict))),
    [muted(`${weight ? `canary ${weight}%` : 'bake'}, at ${clock(verdict.at)}`), verdict.outcome ? badge(verdict.outcome) : badge('measuring', 'info')]);
}

/** Returns why a Verdict is not a pass. The text of a pass would repeat every number. */
export function verdictSentence({ outcome, text, comparisons }) {
  const counted = comparisons?.find((one) => one.new_requests);
  if (!outcome) return text || (counted && `After ${number(counted.new_requests)} requests to the new revision. Only a significant difference fails the step.`);
  if (outcome !== 'pass' || !counted) return text;
  return `Within all limits, after ${number(counted.new_requests)} requests to the new revision.`;
}

function limits({ errors, latency, cpu, requests, queries = [] }) {
  const more = (limit) => limit >= 0 && `at most ${percent(limit)} more`;
  const range = ({ above, below }) => [below !== undefined && `at least ${below} `, above !== undefined && `at most ${above}`];
  return facts({
    'Failed requests': more(errors),
    Latency: more(latency),
    'CPU per request': more(cpu),
    Requests: `at least ${number(requests)}`,
    ...Object.fromEntries(queries.map((query) => [`Query ${query.name}`, range(query)])),
  });
}

/** One measure: a bar for each revision, and a line at the limit. */
function comparison(rollout, { name, old, new: latest, limit, outcome, text }) {
  const { label, format } = MEASURES.get(name) ?? { label: name, format: (value) => Number(value.toPrecision(4)) };
  const scale = 1.15 * Math.max(old ?? 0, latest ?? 0, limit ?? 0) || 1;
  const length = (value) => `${(100 * Math.max(value, 0)) / scale}%`;
  const gauge = (revision, value) => value !== undefined && h('div.gauge', { class: colourOf(revision) },
    muted(`r${revision}`),
    h('span.track', h('span.fill', { style: { width: length(value) } }), limit !== undefined && h('span.limit', { style: { left: length(limit) } })),
    h('span', format(value)));
  return h('div.comparison', { title: text },
    h('div', h('h3', label), limit !== undefined && muted(`limit ${format(limit)}`)),
    h('div', gauge(rollout.from, old), gauge(rollout.to, latest) || muted(text)),
    outcome && badge(outcome));
}
