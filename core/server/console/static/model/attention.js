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
  ['advisories', '#/vulnerabilities'],
  ['backup', '#/backups'],
  ['certificate', '#/certificates'],
  ['environment', '#/environments'],
  ['machine', '#/patches'],
]);

/** The tab of its service for a problem, by the first word of its code. */
const TABS = { task: 'tasks', secret: 'declaration', volume: 'data', copy: 'data', failover: 'data' };

function concernOf(risk, services) {
  const [topic] = (risk.code ?? '').split('_');
  const view = topic === 'rollout' && services.find(({ service }) => service.name === risk.service)?.rollout;
  const subject = risk.service ? `#/services/${risk.service}/${TABS[topic] ?? ''}` : risk.node && '#/nodes';
  if (!view) return { ...risk, href: VIEWS.get(topic) ?? subject };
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
