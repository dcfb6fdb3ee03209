/** @file The buttons that save or replace the data of a service. Each dialog says what would be lost. */

import { get, list, post, Problem, write } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, dateTime, period } from '../../lib/format.js';
import { newerPlaces } from '../../model/data.js';
import { changeButton, plannedButton } from '../../ui/dialog.js';
import { checkbox } from '../../ui/form.js';
import { callout } from '../../ui/parts.js';
import { awaitRemoval, isInCluster, planRemoval } from '../node-removal.js';

const FIRST_PLACES = 5;
const RESTORE_EFFECT = 'The service stops, and its current data is saved as a snapshot. Then it starts again.';
const ENSEMBLE_EFFECT = 'All members stop, and their current data is saved as a snapshot. Then they start again.';

export function snapshotButton(service) {
  return changeButton({
    label: 'Take a snapshot',
    title: `Take a snapshot of ${service}`,
    effect: 'Its node copies all of its volumes. Depending on snapshot_by, the service is frozen or stopped for that.',
    send: (options) => write('POST', `services/${service}/volume-snapshots`, { ...options, body: {} }),
  });
}

export function verifyButton(service) {
  return changeButton({
    label: 'Verify the copies',
    title: `Verify the copies of ${service}`,
    effect: 'The nodes read all files while the service runs. A file that differs is set aside, and copied again.',
    send: (options) => write('POST', `services/${service}/volume-verification`, options),
  });
}

/** Returns the EnsembleView that has a name, or of which it names a member, if there is one. */
export async function ensembleOf(name) {
  const all = (await list('services')).filter((view) => view.membership);
  const whole = all.find(({ service }) => service.name === name)?.membership.ensemble ?? name;
  const members = all.filter(({ membership }) => membership.ensemble === whole);
  return members.length > 0 ? { name: whole, members } : undefined;
}

async function planEnsembleRestore({ name, members }, choice) {
  const path = `backup/restore/${name}`;
  const { backup, transfers } = await post(path, { ...choice, plan: true });
  const unsaved = members.map(({ service }) => service.name).filter((member) => !transfers.some(({ service }) => service === member));

  async function send(options) {
    const job = await write('POST', path, { ...options, body: { ...choice, from: backup } });
    location.hash = '#/backups'; // it has the progress and the result
    return job;
  }
  return {
    label: 'Restore backup',
    title: `Restore ${name} from the backup ${backup}`,
    effect: ENSEMBLE_EFFECT,
    details: [transfers.map(transferLine), unsaved.map((member) => callout('warn', `The backup lacks ${member}, which starts empty.`))],
    send,
  };
}

/** @returns {import('../../ui/dialog.js').Change} */
export function snapshotRestore({ service, name, volumes, taken, created }) {
  const path = `services/${service}/volume-snapshots/${name}/restore`;
  return {
    label: 'Restore snapshot',
    kind: 'danger',
    title: `Restore ${service} from the snapshot ${name}`,
    effect: RESTORE_EFFECT,
    details: volumes.map((one) => h('p', `${service}/${one.name} gets the data of ${dateTime(taken ?? created)}.`)),
    send: (options) => write('POST', path, { ...options, body: {} }),
  };
}

export const restoreSnapshotButton = (snapshot) => changeButton(snapshotRestore(snapshot));

/**
 * Returns the dialog of a restore. If the data is on a member that does not answer, its removal comes first.
 * @param {string} service
 * @param {(isLost: boolean) => Promise<import('../../ui/dialog.js').Plan>} planRestore
 * @returns {Promise<import('../../ui/dialog.js').Plan>}
 */
export async function afterRemoval(service, planRestore) {
  const node = (await list('volumes')).find(({ volume, trouble }) => volume.service === service && trouble)?.volume.node;
  if (!node || !await isInCluster(node)) return planRestore(Boolean(node));

  const removal = await planRemoval(node);
  return {
    ...removal,
    title: `Remove ${node}, then restore ${service}`,
    effect: `The newest data of ${service} is on ${node}, which does not answer. ${removal.effect}`,
    next: () => awaitRemoval(node).then(() => planRestore(true)),
  };
}

function placeLine({ kind, name, node, taken, trouble }) {
  const what = name ? `The snapshot ${name}` : `The ${kind}`;
  return h('p', what, node && ` on ${node}`, taken && `, of ${dateTime(taken)}`, trouble && `, but ${trouble}`, '.');
}

/** What data of some time lacks: the writes in newer places, and the changes of later tasks. */
function olderDataWarnings(newer, { tasks = [] }, taken) {
  const later = tasks.filter((task) => Date.parse(task.last_success) > Date.parse(taken));
  return [
    newer.length > 0 && callout('warn', 'Newer data may be in:', newer.slice(0, FIRST_PLACES).map(placeLine),
      newer.length > FIRST_PLACES && h('p', `and ${newer.length - FIRST_PLACES} more places`)),
    later.map(({ service, name }) => callout('warn', `The task ${service}/${name} ran after this data was saved.`,
      h('p', 'If the data needs its changes, such as a migration, run it again.'))),
  ];
}

function transferLine({ service, volumes = [], source, node, taken, bytes: size = 0 }) {
  const names = source ?? volumes.map((name) => `${service}/${name}`).join(', ');
  return h('p', `${names} on ${node} gets the data of ${dateTime(taken)} (${bytes(size)}).`,
    source && ' All services that use it restart, and its files are set aside.');
}

/** `choice` may have `from` and `volume` of a BackupRestoreRequest. */
export async function planBackupRestore(service, choice) {
  const ensemble = await ensembleOf(service);
  if (ensemble) return planEnsembleRestore(ensemble, choice);

  const path = `backup/restore/${service}`;

  // No node is given up for a backup that cannot be read.
  const hasService = ({ name, services }) => (choice.from ?? name) === name && (choice.volume || services?.includes(service));
  if (!(await get('backups')).items?.some(hasService)) {
    throw new Problem(404, `The repository has no such backup of ${service}.`, 'The view Backups lists what it has.');
  }

  return afterRemoval(service, async (isLost) => {
    const [{ backup, transfers = [] }, data] = await Promise.all([
      post(path, { ...choice, plan: true, accept_older: true }), get(`services/${service}/data`),
    ]);
    const taken = transfers[0]?.taken;
    const newer = newerPlaces(data, taken);

    async function send(options, { older }) {
      const job = await write('POST', path, { ...options, body: { ...choice, from: backup, accept_older: Boolean(older) } });
      location.hash = `#/services/${service}/data`; // it has the progress and the result
      return job;
    }
    return {
      label: 'Restore backup',
      title: `Restore ${service} from the backup ${backup}`,
      effect: isLost ? 'The service starts with the data of the backup, and lacks all later writes.' : RESTORE_EFFECT,
      details: [
        transfers.map(transferLine),
        olderDataWarnings(newer, data, taken),
        newer.some(({ kind }) => kind === 'copy') && checkbox('Restore although a copy has newer data', 'older', { required: true }),
      ],
      send,
    };
  });
}

export const restoreBackupButton = (service, from) =>
  plannedButton('Restore backup', () => planBackupRestore(service, { from }), 'danger');

/** Reports whether only a person can know that the old instances of a planned VolumeMove have ended. */
const needsPowerOff = ({ failover }) => Boolean(failover.silent) && !failover.fenced;

function failoverDetails(plan, data) {
  const { from, to, failover: { loss = '0s', taken, silent, away } } = plan;
  const isOther = ({ kind, node }) => kind !== 'volume' && (kind !== 'copy' || node !== to);
  return [
    callout('warn', `This loses up to ${period(loss)} of writes: those after ${dateTime(taken)}.`,
      silent && !away && h('p', `It loses more if ${from} went on serving while it did not answer.`)),
    olderDataWarnings(newerPlaces(data, taken).filter(isOther), data, taken),
    needsPowerOff(plan) && [
      h('p', `If ${from} is only cut off, two instances will accept writes.`),
      checkbox(`I have made sure that ${from} is off`, 'off', { required: true }),
    ],
  ];
}

export async function planFailover(service) {
  const path = `services/${service}/volume-failover`;
  const [plan, data] = await Promise.all([get(`${path}/plan`), get(`services/${service}/data`)]);
  const { from, to } = plan;

  /** The node may have gone silent, or have returned with newer data, while the dialog was open. */
  async function send(options) {
    const current = await get(`${path}/plan`, { to });
    if (current.from !== from || needsPowerOff(current) !== needsPowerOff(plan)) {
      throw new Problem(409, `The state of ${from} has changed.`, 'Close this dialog, and look at the new plan.');
    }
    return write('POST', path, { ...options, body: { to } });
  }
  return {
    label: 'Fail over',
    title: `Fail over ${[plan.service, ...(plan.with ?? [])].join(', ')} from ${from} to ${to}`,
    effect: `The service starts from the copy on ${to}. The data on ${from} is kept as a snapshot.`,
    details: failoverDetails(plan, data),
    send,
  };
}

export const failoverButton = (service) => plannedButton('Fail over', () => planFailover(service), 'danger');

export function withdrawButton({ service, from }, what) {
  return changeButton({
    label: 'Withdraw',
    title: `Withdraw the ${what}`,
    effect: `The volumes stay on ${from}.`,
    send: (options) => write('DELETE', `services/${service}/volume-move`, options),
  });
}
