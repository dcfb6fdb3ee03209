/** @file The clock of the cluster, and waiting. */

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

let skew = 0;

/** Returns the time of the node, in milliseconds. The user's clock may be wrong. */
export const now = () => Date.now() + skew;

/** Adjusts now() to the Date header of a response. The header has whole seconds and arrives late, so small differences do not count. */
export function adjustClock(header) {
  const difference = Date.parse(header) - Date.now();
  skew = Math.abs(difference) > 5 * SECOND ? difference : 0;
}

/** Returns items sorted by the time in a field. */
export const newestFirst = (items, field) => items.toSorted((a, b) => Date.parse(b[field]) - Date.parse(a[field]));

/** Resolves after some milliseconds. */
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Resolves when the tab is visible. */
export async function visible() {
  while (document.hidden) {
    await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
  }
}
