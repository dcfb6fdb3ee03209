/** @file The small parts that all views are made of. */

import { h } from '../lib/dom.js';
import { dateTime, duration, NONE, words } from '../lib/format.js';
import { now } from '../lib/time.js';
import { splitCommands } from '../model/commands.js';
import { icon } from './icons.js';

/** @typedef {'good' | 'info' | 'warn' | 'bad'} Tone */

/** The states of the API by their tone. All others are grey. */
const STATES = {
  good: [
    'healthy', 'ready', 'succeeded', 'applied', 'pass', 'added', 'created', 'create', 'current', 'saved', 'patched',
  ],
  info: [
    'provisioning', 'verifying', 'canary', 'switching', 'baking', 'rolling_out', 'starting', 'decision', 'changed',
    'return', 'scale', 'update', 'running', 'planned', 'saving', 'scanning', 'updating',
  ],
  warn: [
    'warning', 'warn', 'approving', 'paused', 'draining', 'shutting down', 'shut down', 'degraded', 'unreachable',
    'inconclusive', 'rolling_back', 'medium', 'outdated', 'behind', 'empty', 'interrupted', 'doubtful',
  ],
  bad: ['critical', 'high', 'deny', 'refused', 'failed', 'fail', 'error', 'rolled_back', 'unhealthy', 'not serving', 'down', 'lost', 'removed', 'deleted', 'broken'],
};

/** @returns {Tone | undefined} */
export const toneOf = (state) => /** @type {Tone[]} */ (Object.keys(STATES)).find((tone) => STATES[tone].includes(state));

export const badge = (state, tone = toneOf(state)) => h('span.badge', { class: tone }, words(state));
export const link = (href, ...content) => h('a', { href }, content);
export const muted = (...content) => h('span.muted', content);
export const code = (text) => h('code', text);
export const empty = (...content) => h('p.empty', content);
export const padded = (...content) => h('div.padded', content);
export const columns = (...cards) => h('div.columns', cards);

/** Text for screen readers only. */
export const spoken = (text) => h('span.spoken', text);

/** @param {'primary' | 'danger'} [kind] */
export const button = (label, onclick, kind) => h('button.button', { type: 'button', key: label, class: kind, onclick }, label);

/**
 * The head of a view. `parent` is a link to the view above it.
 * @param {string} title
 * @param {Partial<Record<'parent' | 'state' | 'about' | 'actions', import('../lib/dom.js').Content>>} parts
 */
export function heading(title, { parent, state, about, actions } = {}) {
  return h('div.heading',
    h('div',
      h('div.title', parent && h('span.parent', parent), h('h1', title), state),
      about && h('p.muted', about)),
    h('div.row', actions));
}

/** A section with a title. `aside` stands beside the title. */
export function card(title, content, aside) {
  return h('section.card', h('div.card-head', h('h2', title), h('div.row', aside)), content);
}

/** A message that stands out. @param {Tone} tone */
export function callout(tone, message, ...details) {
  return h('div.callout', { class: tone, role: tone === 'bad' ? 'alert' : 'status' }, icon(tone), h('div', h('p', h('strong', message)), details));
}

/**
 * A hint of the API. A command becomes a link if the console can show or do the same.
 * @param {{hint: string, remedies?: import('../model/commands.js').Remedy[]}} advice
 */
export const withCommands = ({ hint, remedies = [] }) => splitCommands(hint, remedies).map(({ text, isCode, label, href }) => {
  if (href) return h('a.command', { href, title: text }, label);
  return isCode ? code(text) : text;
});

/** An error with its remedy; nothing without an error. */
export const problem = (error) => error && callout('bad', error.message, error.hint && h('p', withCommands(error)));

/** Large numbers, each as [label, value, note]. */
export function figures(...all) {
  return h('dl.figures', all.map(([label, value, note]) => h('div', h('dt', label), h('dd', h('b', value), ' ', muted(note)))));
}

/** A bar for the used share of something, with a text that has the numbers. */
export function meter(share, ...text) {
  const width = `${Math.min(100 * share, 100)}%`;
  return h('div.meter', h('p', text),
    h('div.track', h('span.fill', { class: share > 0.9 && 'bad', style: { width } })));
}

/** Values by their labels. Empty values are left out. */
export function facts(values) {
  const present = Object.entries(values).filter(([, value]) => value || value === 0);
  return h('dl.facts', present.map(([label, value]) => h('div', { key: label }, h('dt', label), h('dd', value))));
}

/** A time as "5m ago" or "in 2h". */
export function ago(time) {
  if (!time) return NONE;
  const past = now() - new Date(time).getTime();
  return h('time', { title: dateTime(time) }, past > -1000 ? `${duration(past)} ago` : `in ${duration(-past)}`);
}

/**
 * The units of memory, the largest first.
 * @type {[string, number][]}
 */
const MEMORY_UNITS = [['TiB', 2 ** 40], ['GiB', 2 ** 30], ['GB', 1e9], ['MiB', 2 ** 20], ['MB', 1e6], ['KiB', 2 ** 10]];

/**
 * Returns a value of a difference as the client prints it.
 * @param {string} path
 * @param {string} value
 */
function readable(path, value) {
  const number = Number(value);
  if (path === 'resources.memory' && number > 0) {
    const [name, size] = MEMORY_UNITS.find((unit) => number % unit[1] === 0) ?? [' bytes', 1];
    return `${number / size}${name}`;
  }
  if (path === 'resources.cpu' && number > 0) {
    return number === 1000 ? '1 core' : `${number / 1000} cores`;
  }
  const hours = Number(/^(\d+)h0m0s$/.exec(value)?.[1]);
  if (hours > 24 && hours % 24 === 0) {
    return `${hours / 24}d`;
  }
  return value.replace(/^(\d+h)0m0s$/, '$1').replace(/^((?:\d+h)?\d+m)0s$/, '$1');
}

/** A list of the API's Diff. */
export function diff(changes) {
  return changes?.length > 0 && h('ul.diff', changes.map((change) =>
    h('li', h('span', change.path), ' ',
      change.old && h('del', spoken('from '), readable(change.path, change.old)),
      change.old && change.new ? muted(' → ') : ' ',
      change.new && h('ins', spoken('to '), readable(change.path, change.new)))));
}
