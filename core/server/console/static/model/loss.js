/** @file Sorts the findings of the cluster's check for one node by what they mean for each service. */

import { serviceState } from './states.js';

/** The only findings about a service after which it answers without a pause. Any other counts as a pause. */
const GOES_ON = /and go on with \d+ of \d+ members$|would not be replaced/;

/**
 * @typedef {object} Loss
 * @property {object[]} pauses The findings that interrupt a service, with its `family`, and the `lost` time of writes.
 * @property {object[]} others All other findings.
 * @property {Map<string, string[]>} waiting For each family that still runs, the interrupted ones that it calls.
 * @property {string[]} goOn The remaining families that serve now.
 */

/**
 * @param {string} node
 * @param {object[]} risks Of /v1/cluster/check.
 * @param {import('./placement.js').Row[]} rows
 * @returns {Loss}
 */
export function lossOf(node, risks, rows) {
  const ownerOf = new Map(rows.flatMap(({ family, routes }) => routes.map(({ name }) => [name, family])));
  const findings = risks.filter((risk) => risk.node === node).map((risk) => ({
    ...risk,
    family: risk.service ?? ownerOf.get(/^no other node carries route (\S+)$/.exec(risk.message)?.[1]),
    lost: /lose up to (\S+) of data/.exec(risk.message)?.[1],
    isLastCopy: risk.message.includes('the last copy of volume'),
  }));
  const { pauses = [], others = [] } = Object.groupBy(findings, ({ family, message }) =>
    (family && !GOES_ON.test(message) ? 'pauses' : 'others'));

  // A Set also visits what is added during the loop, so this reaches the callers of callers.
  const paused = new Set(pauses.map(({ family }) => family));
  const affected = new Set(paused);
  const callersOf = new Map(rows.map(({ family, callers }) => [family, callers]));
  const waiting = new Map();
  for (const callee of affected) {
    for (const caller of (callersOf.get(callee) ?? []).filter((name) => !paused.has(name))) {
      waiting.set(caller, [...(waiting.get(caller) ?? []), callee]);
      affected.add(caller);
    }
  }

  const serving = rows.filter(({ view }) => !['down', 'not serving', 'deleting'].includes(serviceState(view)));
  const goOn = [...new Set(serving.map(({ family }) => family))].filter((family) => !affected.has(family));
  return { pauses, others, waiting, goOn };
}
