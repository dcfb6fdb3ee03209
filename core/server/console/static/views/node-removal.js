/** @file The dialog that removes a lost node, alone or as the first step of a recovery. */

import { get, ifExists, list, Problem, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { dateTime } from '../lib/format.js';
import { canAdminister } from '../lib/session.js';
import { MINUTE, SECOND, sleep } from '../lib/time.js';
import { volumeID } from '../model/data.js';
import { checkbox } from '../ui/form.js';
import { callout } from '../ui/parts.js';

/** What is left of a VolumeView without its node. */
function remainder(view) {
  const left = [
    ...(view.copies ?? []).filter(({ state }) => state !== 'empty').map(({ node }) => `a copy on ${node}`),
    view.last_backup && `the backup of ${dateTime(view.last_backup)}`,
  ].filter(Boolean);
  return h('p', h('b', volumeID(view)), left.length > 0 ? ` has ${left.join(' and ')}.` : ' has no copy and no backup.');
}

/** Names all data that leaves the cluster with a node. */
async function lostData(node) {
  const [volumes, snapshots] = await Promise.all([list('volumes'), list('volume-snapshots')]);
  const hasData = (one) => one.node === node && ['saved', 'abandoned'].includes(one.state);
  const lines = [
    ...volumes.filter(({ volume }) => volume.node === node).map(remainder),
    ...volumes.filter(({ copies }) => copies?.some((copy) => copy.node === node))
      .map((view) => h('p', h('b', volumeID(view)), ' loses a copy.')),
    ...snapshots.filter(hasData)
      .map(({ service, name, reason }) => h('p', h('b', service), ` loses the snapshot ${name}`, reason && ` (${reason})`, '.')),
  ];
  return lines.length > 0 && callout('warn', `The cluster gives up all data on ${node}.`, lines);
}

/**
 * Returns the dialog that removes a node. It never forces that, so a node that has returned meanwhile stays.
 * @returns {Promise<import('../ui/dialog.js').Plan>}
 */
export async function planRemoval(node) {
  const plan = {
    label: `Remove ${node}`,
    title: `Remove ${node} from the cluster`,
    effect: 'A removed node can join again only with a new data directory. Keep the old one, which has its volumes. If you can start it again, do that instead.',
  };
  const lost = await lostData(node);
  if (!canAdminister()) return { ...plan, details: [lost, callout('info', 'Only an administrator can remove a node.')] };
  return {
    ...plan,
    details: [lost, checkbox(`I have made sure that ${node} is off`, 'off', { required: true })],
    send: (options) => write('DELETE', `cluster/members/${node}`, options),
  };
}

/** Reports whether the cluster still counts on a node for its data. */
export const isInCluster = async (node) => Boolean((await ifExists(get(`cluster/nodes/${node}`)))?.node);

/** Waits until the removal of a node has ended. */
export async function awaitRemoval(node) {
  for (const end = Date.now() + MINUTE; await isInCluster(node); await sleep(SECOND / 2)) {
    if (Date.now() > end) throw new Problem(409, `The removal of ${node} has not ended yet.`, 'Try again in a moment.');
  }
}
