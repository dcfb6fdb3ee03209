/** @file Finds what needs a person. */

import { count } from '../lib/format.js';
import { failureSentence, hasFailed, isDone, needsPerson, rolloutID, waitingSentence } from './rollout.js';

/** @typedef {{severity: string, message: string, hint?: string, href?: string}} Concern */

const ORDER = ['critical', 'decision', 'warning', 'notice'];

/** The view for the command that the hint of a risk names. */
const VIEWS = new Map([
  ['cluster', '#/nodes'],
  ['policy', '#/policies'],
  ['vulnerabilities', '#/vulnerabilities'],
  ['patch', '#/vulnerabilities'],
  ['source', '#/sources'],
  ['snapshot', '#/snapshots'],
]);

function* serviceConcerns({ service, healthy, rollout: view, troubles, waiting }) {
  const rollout = view?.rollout;
  const href = rollout && `#/rollouts/${rolloutID(rollout)}`;
  if (rollout && needsPerson(rollout)) {
    const hint = waitingSentence(view.progress);
    yield { severity: 'decision', message: `Revision ${rollout.to} of ${service.name} needs a decision`, hint, href };
  }
  if (rollout && hasFailed(rollout)) yield { severity: 'warning', message: failureSentence(rollout), href };

  const isSettled = !rollout || isDone(rollout);
  if (service.active && !service.deleting && healthy < service.count && (isSettled || healthy === 0)) {
    yield {
      severity: healthy === 0 ? 'critical' : 'warning',
      message: `${service.name} has ${healthy} of ${count(service.count, 'healthy instance')}`,
      hint: troubles?.[0]?.message ?? (waiting && `Waits for ${waiting}`),
      href: `#/services/${service.name}`,
    };
  }
}

/**
 * Returns the concerns, the most urgent first.
 * @param {object} status The answer of /v1/status.
 * @param {object} [cluster] The answer of /v1/cluster/status.
 * @returns {Concern[]}
 */
export function findConcerns(status, cluster) {
  const all = [
    ...(cluster?.risks ?? []).map((risk) => ({ ...risk, href: '#/nodes' })),
    ...(status.risks ?? []).map((risk) => ({ ...risk, href: VIEWS.get(risk.hint?.match(/\binstar (\w+)/)?.[1]) })),
    ...status.services.flatMap((view) => [...serviceConcerns(view)]),
  ];
  const distinct = new Map(all.map((concern) => [concern.message, concern]));
  return [...distinct.values()].sort((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
}
