/** @file Facts about a Rollout of the API. The Go type core.Rollout has the same rules. */

export const rolloutID = (rollout) => `${rollout.service}/${rollout.number}`;

/** Reports whether the new revision has taken over. */
export const isGood = ({ phase }) => phase === 'retiring' || phase === 'succeeded';
export const hasFailed = ({ phase }) => ['failed', 'rolling_back', 'rolled_back'].includes(phase);

/**
 * Returns the verdict on a rollout whose new revision has taken over.
 * @returns {'good' | 'doubtful' | 'broken'}
 */
export function resultOf({ evidence }) {
  if (!evidence?.concern) return 'good';
  return evidence.concern === 'broken' ? 'broken' : 'doubtful';
}

/** Returns the revision to which a rollback leads after a rollout that has taken over, as core/decide/undo does. */
export function rollbackGoal({ from, to, last_good: lastGood, from_failed: hasFromFailed, evidence }) {
  const isFailing = hasFromFailed || ['broken', 'both_fail'].includes(evidence?.concern);
  return lastGood && lastGood !== to && isFailing ? lastGood : from;
}

/** Reports whether the rollout is complete for the user. */
export const isDone = (rollout) => isGood(rollout) || ['failed', 'rolled_back', 'superseded'].includes(rollout.phase);

/** Reports whether a ServiceView has a rollout in progress. */
export const isRollingOut = ({ rollout: view }) => Boolean(view) && !isDone(view.rollout);

/** Returns the index of the current step, or of the one in which the rollout stopped. */
export function stepIndex({ phase, steps = [], history = [], canary }) {
  if (phase === 'succeeded') return steps.length;
  const reached = [...history.map((entry) => entry.phase), phase].findLast((name) => steps.some((step) => step.phase === name));
  return reached === 'canary' && canary ? canary.step : steps.findIndex((step) => step.phase === reached);
}

/** Returns the step that the rollout is in; an empty one if it has stopped. */
export function currentStep(rollout) {
  const step = rollout.steps?.[stepIndex(rollout)];
  return step?.phase === rollout.phase ? step : {};
}

/** Returns how many approvals the current step still needs. */
export function missingApprovals(rollout) {
  const given = (rollout.approvals ?? []).filter(({ step, rejected }) => step === stepIndex(rollout) && !rejected);
  return Math.max(0, (currentStep(rollout).approval?.by ?? 0) - given.length);
}

export const isPaused = (rollout) => rollout.phase === 'canary' && Boolean(rollout.canary?.paused);
export const needsPerson = (rollout) => missingApprovals(rollout) > 0 || isPaused(rollout) || Boolean(currentStep(rollout).manual);

/** Returns what a rollout waits for, without the command for terminals: the console has buttons. */
export const waitingSentence = ({ waits }) => waits?.map(({ text }) => text).join('; ').replace(/^revision/, 'Revision');

/** Returns the sentence that `instar apply` prints for a rollout that has not succeeded. */
export function failureSentence(rollout) {
  const note = rollout.phase === 'superseded' ? rollout.history?.at(-1).note : undefined;
  return `rollout ${rolloutID(rollout)} ${rollout.phase}: ${rollout.failure?.message ?? note ?? rollout.reason}`;
}

/**
 * Returns the periods in which each revision of a service had the traffic, oldest first.
 * @returns {{revision: number, from: number, to: number}[]}
 */
export function servingPeriods(rollouts) {
  const switches = [];
  for (const rollout of rollouts.filter((r) => r.switched_at)) {
    switches.push({ revision: rollout.to, from: Date.parse(rollout.switched_at) });
    if (rollout.phase === 'rolled_back') switches.push({ revision: rollout.from, from: Date.parse(rollout.phase_at) });
  }
  switches.sort((a, b) => a.from - b.from);
  return switches.map((period, i) => ({ ...period, to: switches[i + 1]?.from ?? Infinity }));
}

/** Whether the stored rollouts of a service show that a revision was tried, and has never had the traffic. */
export function hasNeverServed(rollouts, revision) {
  const tried = rollouts.filter(({ to }) => to === revision);
  return tried.length > 0 && !tried.some((rollout) => rollout.switched_at) && !rollouts.some(({ from }) => from === revision);
}

/**
 * Returns the revision that the active one has replaced when it was released; 0: none. After a rollback, that is not the
 * revision that was just taken back.
 * @param {Data[]} rollouts Of one service.
 * @param {number} active
 */
export function formerRevision(rollouts, active) {
  const releases = rollouts.filter((rollout) => rollout.to === active && rollout.from < active && rollout.switched_at);
  const latest = releases.sort((a, b) => b.number - a.number)[0];
  return latest ? rollbackGoal(latest) : 0;
}
