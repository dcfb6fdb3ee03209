/** @file How several views show the same objects: services, instances, rollouts and nodes. */

import { h } from '../lib/dom.js';
import { bytes, NONE, number } from '../lib/format.js';
import { canRead } from '../lib/session.js';
import { newestFirst } from '../lib/time.js';
import { isGood, isPaused, isRollingOut, resultOf, rolloutID } from '../model/rollout.js';
import { instanceState, serviceState } from '../model/states.js';
import { ago, badge, code, link, muted } from './parts.js';
import { revision, transition } from './revisions.js';
import { table } from './table.js';

const linkIfReadable = (name, path) => (canRead(name) ? link(`#/services/${path}`, name) : name);
export const serviceLink = (name) => linkIfReadable(name, name);
export const serviceLinks = (names, tab = '') =>
  h('div.row', names.map((name) => h('span', linkIfReadable(name, `${name}/${tab}`))));
export const nodeLink = (name) => link(`#/nodes/${name}`, name);
export const instanceLink = (id) => link(`#/instances/${id}`, code(id));
/**
 * @param {Data} rollout
 * @param {import('../lib/dom.js').Content} label
 */
export const rolloutLink = (rollout, label = rolloutID(rollout)) => link(`#/rollouts/${rolloutID(rollout)}`, label);
export const recordLink = (seq) => link(`#/audit/${seq}`, `#${seq}`);

export function rolloutBadge(rollout) {
  if (isGood(rollout)) return badge(resultOf(rollout) === 'good' ? 'succeeded' : resultOf(rollout));
  return badge(isPaused(rollout) ? 'paused' : rollout.phase);
}

/** The state of a ServiceView, or of its rollout in progress. During a rollout, the count is that of the new revision. */
export function serviceBadge(view) {
  return isRollingOut(view) ? rolloutLink(view.rollout.rollout, rolloutBadge(view.rollout.rollout)) : badge(serviceState(view));
}

/** Returns the measurements in an answer of /v1/load by instance. */
export const loadByInstance = (load) => new Map(load?.instances?.map((figures) => [figures.instance, figures]));

/** A table of InstanceView. With the result of loadByInstance, it has measurements. */
export function instanceTable(rows, loads) {
  const measured = (title, name, format) => loads && [title, ({ instance }) => format(loads.get(instance.id)?.[name]), 'number'];
  return table({
    label: 'Instances',
    rows,
    key: ({ instance }) => instance.id,
    none: 'No instances.',
    columns: [
      ['Instance', ({ instance }) => instanceLink(instance.id)],
      ['State', (view) => [badge(instanceState(view)), instanceState(view) === 'warm' && muted(' for a rollback')]],
      ['Service', ({ instance }) => serviceLink(instance.service)],
      ['Revision', ({ instance }) => revision(instance.revision)],
      ['Node', ({ instance }) => nodeLink(instance.node)],
      measured('Requests/s', 'requests', number),
      measured('CPU', 'cpu', number),
      measured('Memory', 'memory', bytes),
      ['Created', ({ instance }) => ago(instance.created), 'number'],
    ],
  });
}

/** Returns the Rollout of each RolloutView, newest first. */
export const newestRollouts = (views) => newestFirst(views.map((view) => view.rollout), 'started');

/** A table of Rollout. */
export function rolloutTable(label, rows, none) {
  return table({
    label,
    rows,
    none,
    key: rolloutID,
    columns: [
      ['Rollout', rolloutLink],
      ['State', rolloutBadge],
      ['Revisions', transition],
      ['Reason', (rollout) => rollout.failure?.message ?? rollout.reason, 'wide'],
      ['By', (rollout) => rollout.author ?? NONE],
      ['Started', (rollout) => ago(rollout.started), 'number'],
    ],
  });
}
