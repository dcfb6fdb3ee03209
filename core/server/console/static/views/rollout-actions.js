/** @file What a person can do with a rollout in its current state. */

import { get, Problem, write } from '../lib/api.js';
import { canDeploy } from '../lib/session.js';
import { currentStep, hasFailed, isDone, isGood, isPaused, missingApprovals, rollbackGoal, rolloutID, stepIndex } from '../model/rollout.js';
import { changeButton } from '../ui/dialog.js';
import { checkbox } from '../ui/form.js';
import { rollbackButton } from './rollback.js';

/** The buttons for the newest rollout of a service. */
export function rolloutActions(rollout) {
  if (!canDeploy(rollout.service) || hasFailed(rollout)) return [];
  if (isDone(rollout)) return isGood(rollout) && rollout.from > 0 && rollbackButton('Roll back', rollout.service, rollbackGoal(rollout), openRollout);

  const id = rolloutID(rollout);
  const command = (verb) => (options) => write('POST', `rollouts/${id}/${verb}`, options);
  const isCanary = rollout.phase === 'canary';
  const needsApproval = missingApprovals(rollout) > 0;
  const fallback = rollout.from ? `Revision ${rollout.from} gets or keeps all traffic.` : 'The service has no earlier revision, so it will not serve.';

  const changes = [
    needsApproval && { label: 'Reject', kind: 'danger', effect: fallback, send: command('reject') },
    !needsApproval && { label: rollout.from ? 'Roll back' : 'Abort', kind: 'danger', effect: fallback, send: command('abort') },
    isCanary && !isPaused(rollout) && { label: 'Pause', effect: 'The share of the traffic stays until you resume.', send: command('pause') },
    isPaused(rollout) && { label: 'Resume', effect: 'The rollout continues.', send: advance(rollout, 'resume') },
    needsApproval && { label: 'Approve', kind: 'primary', effect: `You approve this step of revision ${rollout.to}.`, send: advance(rollout, 'approve') },
    !needsApproval && (isCanary || currentStep(rollout).analysis) && {
      label: 'Promote',
      kind: 'primary',
      effect: 'The current step ends now, without waiting for its measurements.',
      details: isCanary && checkbox('Skip the remaining canary steps, too', 'full'),
      send: advance(rollout, 'promote'),
    },
  ];
  return changes.filter(Boolean).map((change) => changeButton({ title: `${change.label} ${id}`, ...change }));
}

/** Sends a command for the step that the user has seen. The rollout may have left it while the dialog was open. */
function advance(seen, verb) {
  return async (options, { full }) => {
    const path = `rollouts/${rolloutID(seen)}`;
    const { rollout } = await get(path);
    if (stepIndex(rollout) !== stepIndex(seen)) throw new Problem(409, 'The rollout is in another step by now.', 'Close this dialog, and look at it again.');
    return write('POST', `${path}/${verb}`, { ...options, query: { full: Boolean(full) } });
  };
}

function openRollout({ rollouts }) {
  if (rollouts?.length) location.hash = `#/rollouts/${rollouts[0]}`;
}
