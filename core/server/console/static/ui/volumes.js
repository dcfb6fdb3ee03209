/** @file How several views show volumes, with their copies, backups and drills. */

import { h } from '../lib/dom.js';
import { period } from '../lib/format.js';
import { volumeID } from '../model/data.js';
import { nodeLink } from './objects.js';
import { ago, badge, link, muted } from './parts.js';
import { table } from './table.js';

const OUTCOMES = {
  passed: () => badge('passed', 'good'),
  started: () => badge('started, data not checked', 'info'),
  failed: () => badge('failed', 'bad'),
  untested: () => badge('not tested', 'warn'),
};

export const drillBadge = ({ outcome }) => OUTCOMES[outcome]?.();

/** When a VolumeReplicaView was last compared with its volumes. */
function verifiedLine({ verified, comparison, comparing, requested }) {
  return h('p.muted', verified ? ['last verified ', ago(verified)] : 'never verified',
    comparison?.changing && ` · files that kept changing: ${comparison.changing}`,
    comparison?.failure && ` · the last comparison failed: ${comparison.failure}`,
    (comparing || requested) && ' · a comparison runs');
}

function copyLine(copy) {
  const { node, state, age, trouble } = copy;
  return [
    h('p', nodeLink(node), ' ', badge(state), ' ', age && muted(`${period(age)} old`), trouble && ` · ${trouble}`),
    verifiedLine(copy),
  ];
}

export const copiesCell = ({ copies }) => copies?.map(copyLine) ?? 'none';
export const backupCell = ({ last_backup: time }) => (time ? ago(time) : badge('never', 'warn'));
const drillCell = ({ last_drill: drill }) => (drill ? [drillBadge(drill), h('p.muted', ago(drill.at))] : muted('never'));

/** A table of the result of byProtection. */
export function protectionTable(rows, none) {
  return table({
    label: 'Volumes',
    rows,
    none,
    key: volumeID,
    columns: [
      ['Volume', (row) => (row.declared
        ? link(`#/services/${row.volume.service}/data`, volumeID(row))
        : [h('b', volumeID(row)), h('p.muted', 'not in use')])],
      ['Protection', ({ protection }) => badge(protection.label, protection.tone)],
      ['Node', ({ volume }) => nodeLink(volume.node)],
      ['Copies', copiesCell, 'wide'],
      ['Last backup', backupCell],
      ['Last drill', drillCell],
    ],
  });
}
