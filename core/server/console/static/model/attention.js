/** @file Joins the problems of the status with the views that help. */

import { failureSentence, needsPerson, rolloutID, waitingSentence } from './rollout.js';

const ORDER = ['critical', 'decision', 'warning', 'notice'];

/** The view for a problem, by the first word of its code. */
const VIEWS = new Map([
  ['policy', '#/policies'],
  ['vulnerabilities', '#/vulnerabilities'],
  ['source', '#/sources'],
  ['snapshots', '#/snapshots'],
  ['quorum', '#/nodes'],
]);

function concernOf(risk, services) {
  const [topic] = (risk.code ?? '').split('_');
  const view = topic === 'rollout' && services.find(({ service }) => service.name === risk.service)?.rollout;
  if (!view) return { ...risk, href: VIEWS.get(topic) ?? (risk.service ? `#/services/${risk.service}` : risk.node && '#/nodes') };
  const { rollout, progress } = view;
  const href = `#/rollouts/${rolloutID(rollout)}`;
  if (!needsPerson(rollout)) return { ...risk, href, cause: risk.cause && { ...risk.cause, message: failureSentence(rollout) } };
  return { severity: 'decision', message: `Revision ${rollout.to} of ${risk.service} needs a decision`, hint: waitingSentence(progress), href };
}

/**
 * Returns each Risk with the `href` of its view, the most urgent first.
 * @param {object} status The answer of /v1/status.
 */
export function findConcerns({ risks = [], services }) {
  return risks.map((risk) => concernOf(risk, services)).sort((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity));
}
