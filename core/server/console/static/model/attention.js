/** @file Joins the problems of the status with the views that help. */

import { failureSentence, needsPerson, rolloutID, waitingSentence } from './rollout.js';
import { serviceState } from './states.js';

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
const TABS = { task: 'tasks', secret: 'declaration', volume: 'data', copy: 'data', failover: 'data', writes: 'data', data: 'data' };

function concernOf(risk, services) {
  const [topic] = (risk.code ?? '').split('_');
  const view = topic === 'rollout' && services.find(({ service }) => service.name === risk.service)?.rollout;
  const subject = risk.service ? `#/services/${risk.service}/${TABS[topic] ?? ''}` : risk.node && `#/nodes/${risk.node}`;
  if (!view) return { ...risk, href: risk.code === 'no_backup' ? '#/volumes' : VIEWS.get(topic) ?? subject };
  const { rollout, progress } = view;
  const href = `#/rollouts/${rolloutID(rollout)}`;
  if (!needsPerson(rollout)) return { ...risk, href, cause: risk.cause && { ...risk.cause, message: failureSentence(rollout) } };
  return { severity: 'decision', message: `Revision ${rollout.to} of ${risk.service} needs a decision`, hint: waitingSentence(progress), href };
}

const keyOf = ({ code, service, node, host, subject }) => [code, service, node, host, subject].join('/');

/** Returns each Risk without a cause, with its `effects`: first those on services. It has the place of the worst one. */
function groupByCause(risks) {
  const byKey = new Map(risks.map((risk) => [keyOf(risk), risk]));
  const causeOf = (risk) => (risk.caused_by && byKey.get(keyOf(risk.caused_by))) ?? risk;
  return [...Map.groupBy(risks, causeOf)].map(([cause, all]) => ({
    ...cause,
    worst: all[0].severity,
    effects: all.filter((risk) => risk !== cause).sort((a, b) => Number(!a.service) - Number(!b.service)),
  }));
}

/** Sorts Risks so that each cause stands before its effects. */
export const causesFirst = (risks) => groupByCause(risks).flatMap((cause) => [cause, ...cause.effects]);

/**
 * Returns one entry for each incident, the most urgent first. It and its `effects` have the `href` of their views, and
 * `isMissed` if customers cannot use their service.
 * @param {object} status The answer of /v1/status.
 */
export function findConcerns({ risks = [], services }) {
  // The other members of an ensemble serve in the place of one that is down.
  const down = new Set(services.filter((view) => serviceState(view) === 'down' && !view.membership).map(({ service }) => service.name));
  const isMissed = ({ service, code }) => down.has(service) || code === 'callee_down';
  const concerns = risks.map((risk) => ({ ...concernOf(risk, services), isMissed: isMissed(risk) }));
  return groupByCause(concerns.sort((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity)));
}
