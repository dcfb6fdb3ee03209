/** @file Numbers and times as text. A value that was not measured is a dash, which is not the same as 0. */

import { DAY, HOUR, MINUTE, SECOND } from './time.js';

export const NONE = '–';

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });
const small = new Intl.NumberFormat('en', { maximumSignificantDigits: 2, maximumFractionDigits: 3, roundingPriority: 'lessPrecision' });
const orNone = (format) => (value) => (value === undefined || value === null ? NONE : format(value));

export const number = orNone((n) => (Math.abs(n) >= 10 ? whole : small).format(n));
export const percent = orNone((share) => `${number(100 * share)}%`);
export const seconds = orNone((s) => (s < 1 ? `${number(1000 * s)} ms` : `${number(s)} s`));

export const bytes = orNone((n) => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), units.length - 1);
  return `${number(n / 1024 ** power)} ${units[power]}`;
});

/** Returns "1 node" or "3 nodes". */
export const count = (n, noun, plural = `${noun}s`) => `${number(n)} ${n === 1 ? noun : plural}`;

/** Returns "rolled back" for "rolled_back". */
export const words = (name) => name.replaceAll('_', ' ');

/** @type {[number, string][]} */
const UNITS = [[DAY, 'd'], [HOUR, 'h'], [MINUTE, 'm']];

/** Returns milliseconds in their largest sensible unit: "90s", "5m". */
export function duration(ms) {
  const [size, unit] = UNITS.find(([length]) => ms >= 2 * length) ?? [SECOND, 's'];
  return `${Math.max(0, Math.floor(ms / size))}${unit}`;
}

/** Shortens a duration of the API: "1h" for "1h0m0s". */
export const period = (text) => text.replace(/(?<=[hm])(0m)?0s$/, '').replace(/(\.\d)\d+/, '$1');

/** Returns the milliseconds of a duration in whole seconds, such as "1h30m0s". */
export function parseDuration(text) {
  const sizes = { h: HOUR, m: MINUTE, s: SECOND };
  return [...text.matchAll(/(\d+)([hms])/g)].reduce((sum, [, n, unit]) => sum + n * sizes[unit], 0);
}

const UTC_KEY = 'instar.utc';
let isUTC = Boolean(localStorage.getItem(UTC_KEY));

/** Switches all times between the time zone of the browser and UTC. */
export function switchZone() {
  isUTC = !isUTC;
  localStorage.setItem(UTC_KEY, isUTC ? 'yes' : '');
}

const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Returns the name of the user's time zone: "Asia/Seoul". */
export const zone = () => (isUTC ? 'UTC' : localZone);

/** Returns "2026-03-01 14:05:09", in the user's time zone. */
export function dateTime(time) {
  const t = new Date(time);
  const shifted = new Date(t.getTime() - (isUTC ? 0 : t.getTimezoneOffset() * MINUTE));
  return shifted.toJSON()?.slice(0, 19).replace('T', ' ') ?? '';
}

export const date = (time) => dateTime(time).slice(0, 10);
export const clock = (time) => dateTime(time).slice(11);

/** Returns the Date for the text of a datetime-local field, in the user's time zone. */
export const parseTime = (text) => new Date(isUTC ? `${text}Z` : text);
