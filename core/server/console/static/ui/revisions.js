/** @file Pictures of revisions. A revision has the same colour in all of them. */

import { h } from '../lib/dom.js';
import { dateTime, percent } from '../lib/format.js';
import { now } from '../lib/time.js';
import { hasFailed, isDone, servingPeriods } from '../model/rollout.js';
import { muted, spoken } from './parts.js';

/** As in base.css. */
const COLOURS = 5;

/** Returns the class that gives an element the colour of a revision. */
export const colourOf = (number) => `colour-${number % COLOURS}`;

export const revision = (number) => (number ? h('span.revision', { class: colourOf(number) }, `r${number}`) : muted('none'));
export const transition = ({ from, to }) => [from > 0 && [revision(from), muted(' → ')], revision(to)];

/** The revisions of a service as bands from `start` until now, with failed rollouts and the one in progress. */
export function bands(rollouts, start) {
  const end = now();
  const offset = (time) => Math.min(Math.max((100 * (time - start)) / (end - start), 0), 100);
  const between = (from, to) => ({ left: `${offset(from).toFixed(1)}%`, right: `${(100 - offset(to)).toFixed(1)}%` });
  const periods = servingPeriods(rollouts).filter(({ to }) => to > start);
  const describe = (period) => `revision ${period.revision} from ${dateTime(period.from)}`;

  return h('div.bands', { role: 'img', 'aria-label': periods.map(describe).join(', ') || 'no revision has served' },
    periods.map((period) =>
      h('span.band', { class: colourOf(period.revision), style: between(period.from, period.to), title: describe(period) },
        offset(period.to) - offset(period.from) > 9 && `r${period.revision}`)),
    rollouts.filter((r) => !isDone(r) && !r.switched_at).map((r) =>
      h('span.pending', { class: colourOf(r.to), style: between(Date.parse(r.started), end), title: `revision ${r.to} is rolling out` })),
    rollouts.filter((r) => hasFailed(r) && Date.parse(r.phase_at) > start).map((r) =>
      h('span.failure', { style: { left: `${offset(Date.parse(r.phase_at))}%` }, title: `revision ${r.to} failed` })));
}

/** Returns the share of a Route's requests that each revision gets. */
export function sharesOf(route) {
  const pools = (route.pools ?? []).filter((pool) => pool.weight > 0).sort((a, b) => a.revision - b.revision);
  const total = pools.reduce((sum, pool) => sum + pool.weight, 0);
  return pools.map((pool) => ({ number: pool.revision, share: pool.weight / total }));
}

/** A bar with the share of each revision in a Route. */
export function trafficBar(route) {
  const shares = sharesOf(route);
  return h('div.traffic',
    h('div.shares', shares.map(({ number, share }) => h('p', h('b', percent(share)), spoken(' to'), ' ', revision(number)))),
    h('div.bar', shares.map(({ number, share }) => h('span', { key: number, class: colourOf(number), style: { width: `${100 * share}%` } }))),
    h('p.muted', `Route ${route.name} · ${route.spec.host || route.spec.listen || 'between services'}`, shares.length === 0 && ' · no revision serves'));
}
