/** @file Joins the problems of the status with the views that help. */

import { callersOfAll } from './placement.js';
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
 * Returns the services of an incident that customers reach by a route: those that are down, and those that depend on one
 * that is.
 * @param {Data[]} risks Of the incident.
 * @param {Data[]} services ServiceViews.
 * @param {import('./placement.js').Row[]} rows
 */
function publicEffects(risks, services, rows) {
  const isPublic = (name) => services.some(({ service, routes }) => service.name === name && routes?.length > 0);
  const down = new Set(risks.filter(({ isDown }) => isDown).map(({ service }) => service));
  const callers = [...callersOfAll(down, rows).keys()];
  return { missed: [...down].filter(isPublic), impaired: callers.filter(isPublic) };
}

/**
 * Returns one entry for each incident, the most urgent first, with the services that customers have `missed` or find
 * `impaired`. It and its `effects` have the `href` of their views, and `isDown` if their service has no healthy instance.
 * @param {Data} status The answer of /v1/status.
 * @param {import('./placement.js').Row[]} rows They say which services call each other.
 */
export function findConcerns({ risks = [], services }, rows = []) {
  // The other members of an ensemble serve in the place of one that is down.
  const down = new Set(services.filter((view) => serviceState(view) === 'down' && !view.membership).map(({ service }) => service.name));
  const concerns = risks.map((risk) => ({ ...concernOf(risk, services), isDown: down.has(risk.service) }));
  const incidents = groupByCause(concerns.sort((a, b) => ORDER.indexOf(a.severity) - ORDER.indexOf(b.severity)));
  return incidents.map((incident) => ({ ...incident, ...publicEffects([incident, ...incident.effects], services, rows) }));
}
