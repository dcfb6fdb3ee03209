/** @file Sorts the findings of the cluster's check for one node by what they mean for each service. */

import { callersOfAll } from './placement.js';
import { serviceState } from './states.js';

/**
 * @typedef {object} Loss
 * @property {Data[]} pauses The findings that interrupt a service, with its `family`.
 * @property {Data[]} writes The findings that cost a service data, with its `family`.
 * @property {Data[]} others The findings that interrupt no service.
 * @property {Map<string, string[]>} waiting For each family that still runs, the interrupted ones that it calls.
 * @property {string[]} goOn The remaining families that serve now.
 */

/**
 * @param {string} node
 * @param {Data[]} risks Of /v1/cluster/check.
 * @param {import('./placement.js').Row[]} rows
 * @returns {Loss}
 */
export function lossOf(node, risks, rows) {
  const ownerOf = new Map(rows.flatMap(({ family, routes }) => routes.map(({ name }) => [name, family])));
  const familyOf = ({ code, service, subject }) => (code === 'loss_route' ? ownerOf.get(subject) : service);
  const findings = risks.filter((risk) => risk.node === node).map((risk) => ({ ...risk, family: familyOf(risk) }));
  const { pauses = [], others = [] } = Object.groupBy(findings, ({ family, loss }) => (family && loss?.pauses ? 'pauses' : 'others'));
  const writes = findings.filter(({ loss }) => loss && loss.data !== 'none');

  const paused = new Set(pauses.map(({ family }) => family));
  const waiting = callersOfAll(paused, rows);

  const serving = rows.filter(({ view }) => !['down', 'not serving', 'deleting'].includes(serviceState(view)));
  const goOn = [...new Set(serving.map(({ family }) => family))].filter((family) => !paused.has(family) && !waiting.has(family));
  return { pauses, writes, others, waiting, goOn };
}
