/** @file The volumes of a service, with their copies, snapshots and backups. */

import { get, ifExists, list } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, dateTime, NONE, period } from '../../lib/format.js';
import { canAudit, canDeploy, canOperate, canReadAll } from '../../lib/session.js';
import { newestFirst } from '../../lib/time.js';
import { volumeID } from '../../model/data.js';
import { nodeLink, serviceLinks } from '../../ui/objects.js';
import { ago, badge, callout, card, empty, link } from '../../ui/parts.js';
import { table } from '../../ui/table.js';
import { backupCell, copiesCell } from '../../ui/volumes.js';
import { backupReader, backupTable, jobTable } from '../backups.js';
import * as actions from './data-actions.js';

/** @returns {import('../service.js').Tab} */
export function dataTab(page, service) {
  const readBackups = backupReader(page);

  async function load() {
    const [all, snapshots, move, restore, backup] = await Promise.all([
      list('volumes'), list('volume-snapshots', { service }), ifExists(get(`services/${service}/volume-move`)),
      ifExists(get(`services/${service}/volume-restore`)), canReadAll() ? readBackups() : {},
    ]);
    const volumes = all.filter((view) => view.volume.service === service || view.shared_with?.includes(service));
    return { volumes, snapshots, move, restore, ...backup };
  }

  function render({ volumes, snapshots, move, restore, repository, jobs, catalog }) {
    if (volumes.length + snapshots.length === 0) return card('Volumes', empty('The service has no volume.'));
    const own = volumes.filter(({ volume }) => volume.service === service);
    const differed = volumes.find(({ volume }) => volume.differed)?.volume.differed;
    const restores = jobs?.filter((job) => job.service === service);
    return [
      move && moveCallout(move),
      differed && differenceCallout(differed),
      restore && progressCallout(`The restore of ${restore.snapshot}`, restore),
      card('Volumes', volumeTable(volumes),
        canOperate() && own.some(({ copies }) => copies)
          && [actions.verifyButton(service), actions.failoverButton(service)]),
      card('Snapshots', snapshotTable(service, snapshots),
        canDeploy(service) && own.length > 0 && actions.snapshotButton(service)),
      repository && canAudit() && card('Backups', serviceBackups(service, catalog), link('#/backups', 'Repository')),
      restores?.length > 0 && card('Restores from backups', jobTable(restores)),
    ];
  }
  return { load, render };
}

/** The state of a VolumeMove or a VolumeRestore. */
function progressCallout(what, { state, ended, failure }, ...details) {
  if (failure) return callout('warn', [`${what} failed `, ago(ended)], h('p', failure));
  if (ended) return callout('good', [`${what} succeeded `, ago(ended)]);
  return callout('info', `${what} is in progress: ${state}`, details);
}

function moveCallout(move) {
  const what = `${move.failover ? 'failover' : 'move'} from ${move.from}${move.to && ` to ${move.to}`}`;
  if (move.failover && move.state === 'moved') {
    const { loss = '0s', taken } = move.failover;
    return callout('info', [`The ${what} succeeded `, ago(move.ended)],
      h('p', `It lost up to ${period(loss)} of writes: those after ${dateTime(taken)}.`));
  }
  return progressCallout(`The ${what}`, move,
    move.awaits && h('p', move.awaits), canOperate() && actions.withdrawButton(move, what));
}

/** A VolumeComparison that has found differences. */
function differenceCallout({ node, ended, differences, examples, set_aside: aside }) {
  return callout('warn', [`The copy on ${node} differed `, ago(ended)],
    examples.map((text) => h('p', text)),
    differences > examples.length && h('p', `And ${differences - examples.length} more.`),
    aside && h('p', `Either side may have been damaged. The copy's files are on ${node} in ${aside}.`));
}

function volumeTable(rows) {
  const users = ({ volume, shared_with: others = [] }) => serviceLinks([volume.service, ...others]);
  const settings = ({ failover, max_loss: loss }) => h('p.muted', `failover ${failover} · max_loss ${period(loss)}`);
  return table({
    label: 'Volumes',
    rows,
    key: volumeID,
    columns: [
      ['Volume', (row) => [h('b', volumeID(row)), row.trouble && h('p', row.trouble)]],
      ['Node', ({ volume }) => nodeLink(volume.node)],
      rows.some((row) => row.shared_with) && ['Used by', users],
      ['Copies', (row) => [copiesCell(row), row.replication && settings(row.replication)], 'wide'],
      ['Last snapshot', (row) => ago(row.last_snapshot?.created)],
      ['Last backup', backupCell, 'number'],
    ],
  });
}

function snapshotTable(service, snapshots) {
  const sizeOf = (row) => row.volumes.reduce((sum, volume) => sum + (volume.bytes ?? 0), 0);
  const restoreButton = (row) => row.state === 'saved' && actions.restoreSnapshotButton(row);
  return table({
    label: 'Snapshots',
    rows: newestFirst(snapshots, 'created'),
    key: (row) => row.name,
    none: 'No snapshots.',
    columns: [
      ['Snapshot', (row) => h('b', row.name)],
      ['State', (row) => badge(row.state)],
      ['Taken', (row) => dateTime(row.taken ?? row.created)],
      ['Reason', (row) => row.failure ?? row.reason ?? NONE, 'wide'],
      ['Size', (row) => (row.state === 'saved' ? bytes(sizeOf(row)) : NONE), 'number'],
      canDeploy(service) && ['Action', restoreButton, 'number'],
    ],
  });
}

function serviceBackups(service, catalog) {
  const items = catalog.items?.filter(({ services }) => services?.includes(service));
  return backupTable({ ...catalog, items }, canOperate() && (({ name }) => actions.restoreBackupButton(service, name)));
}
