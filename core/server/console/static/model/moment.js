/** @file The cluster after one record of the log, and the differences between two such moments. */

import { get, objects } from '../lib/api.js';

/** The kinds that are compared, in the order in which they are shown. */
const COMPARED = ['service', 'scaling', 'environment', 'source', 'policy', 'secret', 'volume', 'member', 'node_status', 'instance'];
const LOADED = [...COMPARED, 'instance_status', 'node', 'route'];
/** Counters and times that change along with the fields that matter. */
const BOOKKEEPING = new Set(['format', 'revisions', 'rollouts', 'keep_until', 'since', 'left', 'certificates']);

/** @typedef {{seq: number, meta: Data, objects: Object<string, Map<string, Data>>}} Moment */

const metaOf = async (seq) => (await get(`audit/records/${seq}`)).txn.meta;

/** @returns {Promise<Moment>} */
export async function loadMoment(seq) {
  const meta = await metaOf(seq);
  const kinds = await Promise.all(LOADED.map(async (kind) => [kind, await objects(kind, { at: seq })]));
  return { seq, meta, objects: Object.fromEntries(kinds) };
}

/** Returns the newest record that is not later than a time, or else the first one. Times in the log never decrease. */
export async function findRecord(time, newest) {
  let [low, high] = [1, newest];
  while (low < high) {
    const middle = Math.ceil((low + high) / 2);
    if (Date.parse((await metaOf(middle)).time) <= time) low = middle;
    else high = middle - 1;
  }
  return low;
}

/** Returns the fields that differ, in the shape of the API's Diff. */
function diffFields(before, after, path = []) {
  const [oldText, newText] = [JSON.stringify(before), JSON.stringify(after)];
  if (oldText === newText) return [];
  if (!(before instanceof Object && after instanceof Object)) return [{ path: path.join('.'), old: oldText, new: newText }];
  return Object.keys({ ...before, ...after })
    .filter((name) => path.length > 0 || !BOOKKEEPING.has(name))
    .flatMap((name) => diffFields(before[name], after[name], [...path, name]));
}

/**
 * Returns the objects that differ.
 * @param {Moment} earlier
 * @param {Moment} later
 * @returns {{kind: string, id: string, action: string, fields: Data[], before?: Data, after?: Data}[]}
 */
export function compareMoments(earlier, later) {
  const changes = [];
  for (const kind of COMPARED) {
    for (const id of new Set([...earlier.objects[kind].keys(), ...later.objects[kind].keys()])) {
      const [before, after] = [earlier.objects[kind].get(id), later.objects[kind].get(id)];
      const fields = before && after ? diffFields(before, after) : [];
      if (fields.length > 0) changes.push({ kind, id, action: 'changed', fields, before, after });
      if (!before || !after) changes.push({ kind, id, action: after ? 'added' : 'removed', fields });
    }
  }
  return changes;
}
