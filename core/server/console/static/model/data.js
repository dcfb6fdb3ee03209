/** @file How well the data of volumes is protected, and where it can come back from. */

/** Returns the id of a VolumeView. */
export const volumeID = ({ volume }) => `${volume.service}/${volume.name}`;

const hasCurrentCopy = ({ copies }) => Boolean(copies?.some(({ state }) => state === 'current'));

const lacksCopies = ({ copies = [], replication }) =>
  Boolean(replication) && 1 + copies.filter(({ state }) => state === 'current').length < replication.copies;

/**
 * What a VolumeView can lack, the worst first. The second argument says whether backups fail or are overdue.
 * @type {[string, import('../ui/parts.js').Tone, (view: Data, areBackupsLate: boolean) => unknown][]}
 */
const PROTECTIONS = [
  ['unavailable', 'bad', (view) => view.trouble],
  ['unprotected', 'bad', (view) => !view.last_backup && !hasCurrentCopy(view)],
  ['drill failed', 'bad', (view) => view.last_drill?.outcome === 'failed'],
  ['writes lost', 'warn', (view) => view.volume.lost],
  ['no backup', 'warn', (view) => !view.last_backup],
  ['backups fail or are late', 'warn', (view, areBackupsLate) => areBackupsLate],
  ['copy differed', 'warn', (view) => view.volume.differed],
  ['lacks a copy', 'warn', lacksCopies],
  ['backed up', 'good', () => true],
];

/** Returns the VolumeViews with their `protection`, the least protected first. */
export function byProtection(views, risks) {
  const areBackupsLate = risks.some(({ code }) => ['backup_fails', 'backup_overdue', 'backup_paused'].includes(code));
  function judge(view) {
    const rank = PROTECTIONS.findIndex(([, , applies]) => applies(view, areBackupsLate));
    const [label, tone] = PROTECTIONS[rank];
    return { ...view, protection: { rank, label, tone } };
  }
  return views.map(judge).sort((a, b) => a.protection.rank - b.protection.rank);
}

/** Returns the newest place of a ServiceData from which lost data can come back, like ServiceData.Best. */
export const bestPlace = ({ places }) => places.find(({ command, kind }) => command && kind !== 'set_aside');

/** Returns the places that may have writes from after a time, without the living volume and the copies that follow it. */
export function newerPlaces({ places }, than) {
  const isNewer = ({ taken }) => !taken || Date.parse(taken) > Date.parse(than);
  return places.filter((place) => isNewer(place) && (place.command || place.trouble));
}
