/** @file Earlier versions of an object, which are only in the audit log. */

import { get } from '../lib/api.js';
import { fromBase64, toText } from '../lib/bytes.js';
import { canAudit } from '../lib/session.js';
import { SECOND } from '../lib/time.js';
import { rolloutID } from './rollout.js';

/** Returns the recent versions of an object, newest first. A user who may not read the audit log gets only the current one. */
export async function recentVersions(kind, id, current) {
  if (!canAudit()) return [current];
  const { items } = await get('audit/records', { object: `${kind}/${id}`, limit: 30 });
  const writes = items.flatMap(({ txn }) => txn.ops).filter((op) => op.kind === kind && op.id === id && op.value);
  return writes.length > 0 ? writes.map(({ value }) => JSON.parse(toText(fromBase64(value)))) : [current];
}

/** Returns the record that has started a rollout, with its reason; undefined if the user may not read the audit log. */
export async function startOfRollout(rollout) {
  if (!canAudit()) return undefined;
  const [since, until] = [-10 * SECOND, 10 * SECOND].map((offset) => new Date(Date.parse(rollout.started) + offset).toJSON());
  const { items } = await get('audit/records', { object: `rollout/${rolloutID(rollout)}`, principal: rollout.author, since, until });
  return items.at(-1);
}
