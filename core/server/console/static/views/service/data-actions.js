/** @file The buttons that save or replace the data of a service. Each dialog says what would be lost. */

import { get, post, Problem, write } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { bytes, dateTime, period } from '../../lib/format.js';
import { changeButton, plannedButton } from '../../ui/dialog.js';
import { checkbox } from '../../ui/form.js';
import { callout } from '../../ui/parts.js';

const RESTORE_EFFECT = 'The service stops, and its current data is saved as a snapshot. Then it starts again.';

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

export function restoreSnapshotButton({ service, name, volumes, taken, created }) {
  const path = `services/${service}/volume-snapshots/${name}/restore`;
  return changeButton({
    label: 'Restore snapshot',
    kind: 'danger',
    title: `Restore ${service} from the snapshot ${name}`,
    effect: RESTORE_EFFECT,
    details: volumes.map((one) => h('p', `${service}/${one.name} gets the data of ${dateTime(taken ?? created)}.`)),
    send: (options) => write('POST', path, { ...options, body: {} }),
  });
}

export function restoreBackupButton(service, from) {
  const path = `backup/restore/${service}`;
  const sentence = ({ volumes = [], node, taken, bytes: size = 0 }) => {
    const names = volumes.map((name) => `${service}/${name}`).join(', ');
    return h('p', `${names} on ${node} gets the data of ${dateTime(taken)} (${bytes(size)}).`);
  };
  return plannedButton('Restore backup', async () => ({
    title: `Restore ${service} from the backup ${from}`,
    effect: RESTORE_EFFECT,
    details: (await post(path, { from, plan: true })).transfers?.map(sentence),
    send: (options) => write('POST', path, { ...options, body: { from } }),
  }), 'danger');
}

/** Reports whether only a person can know that the old instances of a planned VolumeMove have ended. */
const needsPowerOff = ({ failover }) => Boolean(failover.silent) && !failover.fenced;

function failoverDetails(plan) {
  const { from, failover: { loss = '0s', taken, silent, away } } = plan;
  return [
    callout('warn', `This loses up to ${period(loss)} of writes: those after ${dateTime(taken)}.`,
      silent && !away && h('p', `It loses more if ${from} went on serving while it did not answer.`)),
    needsPowerOff(plan) && [
      h('p', `If ${from} is only cut off, two instances will accept writes.`),
      checkbox(`I have made sure that ${from} is off`, 'off', { required: true }),
    ],
  ];
}

export function failoverButton(service) {
  const path = `services/${service}/volume-failover`;
  return plannedButton('Fail over', async () => {
    const plan = await get(`${path}/plan`);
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
      title: `Fail over ${[plan.service, ...(plan.with ?? [])].join(', ')} from ${from} to ${to}`,
      effect: `The service starts from the copy on ${to}. The data on ${from} is kept as a snapshot.`,
      details: failoverDetails(plan),
      send,
    };
  }, 'danger');
}

export function withdrawButton({ service, from }, what) {
  return changeButton({
    label: 'Withdraw',
    title: `Withdraw the ${what}`,
    effect: `The volumes stay on ${from}.`,
    send: (options) => write('DELETE', `services/${service}/volume-move`, options),
  });
}
