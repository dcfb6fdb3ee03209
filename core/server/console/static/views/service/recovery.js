/** @file The next step for a problem of a service's data: it leads through the dialogs that bring the service back. */

import { get, list, write } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { canOperate } from '../../lib/session.js';
import { bestPlace } from '../../model/data.js';
import { changeButton, plannedButton } from '../../ui/dialog.js';
import { callout, withCommands } from '../../ui/parts.js';
import { planRemoval } from '../node-removal.js';
import { afterRemoval, ensembleOf, planBackupRestore, planFailover, snapshotRestore } from './data-actions.js';

/** The other members of an ensemble have newer data than any backup. */
function emptyStart({ service, name }) {
  return {
    label: 'Start empty',
    title: `Start ${service} with an empty volume`,
    effect: `The volume ${service}/${name} is given up. The member starts on a node without another one, and its engine fills it.`,
    send: (options) => write('DELETE', `volumes/${service}/${name}`, options),
  };
}

/** Chooses the newest data that is left, like the hints of the status. */
async function planRecovery({ service, hint, remedies, caused_by: cause }) {
  const uses = (view) => view.volume.service === service || view.shared_with?.includes(service);
  const lost = (await list('volumes')).find((view) => uses(view) && view.declared && view.trouble);
  if (!lost && cause?.code === 'node_down') return planRemoval(cause.node); // it must run once, and has no data there

  const ensemble = lost && await ensembleOf(service);
  if (ensemble?.members.some(({ membership }) => membership.ready)) return afterRemoval(service, async () => emptyStart(lost.volume));

  const owner = lost?.volume.service ?? service;
  const best = bestPlace(await get(`services/${owner}/data`));
  if (lost?.volume.source) {
    if (lost.last_backup) return planBackupRestore(owner, { volume: lost.volume.name });
  } else if (best?.kind === 'copy') {
    return planFailover(owner);
  } else if (best?.kind === 'backup') {
    return planBackupRestore(owner, {});
  } else if (best) {
    return afterRemoval(owner, async () => snapshotRestore(await get(`services/${owner}/volume-snapshots/${best.name}`)));
  }
  return {
    title: `Recover ${service}`,
    effect: 'No copy, snapshot or backup of its data can be used now. Try to start its node again.',
    details: hint && h('p', withCommands({ hint, remedies })),
  };
}

function acceptLossButton({ service, subject, message }) {
  return changeButton({
    label: 'Accept the loss',
    title: `Accept the loss of ${service}`,
    effect: 'The problem ends. No data is deleted: the former node keeps those writes in a snapshot.',
    details: callout('warn', message),
    send: (options) => write('POST', `services/${service}/volume-loss/accept`, { ...options, body: { failovers: [subject] } }),
  });
}

/** Returns the button that ends a Risk, if there is one for the user's role. */
export function remedyButton(risk) {
  const { code, severity, service } = risk;
  if (!canOperate()) return undefined;
  if (code === 'writes_lost' && severity !== 'notice') return acceptLossButton(risk);

  const hasLostNode = severity === 'critical' && ['failover', 'waits_for_node', 'volume_lost'].includes(code);
  return hasLostNode && plannedButton(`Recover ${service}`, () => planRecovery(risk), 'danger', 'primary');
}
