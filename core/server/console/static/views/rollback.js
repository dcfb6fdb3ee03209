/** @file The button that returns to another revision. Its dialog shows what would change. */

import { get, list, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { failureSentence, hasFailed, isDone } from '../model/rollout.js';
import { plannedButton } from '../ui/dialog.js';
import { newestRollouts } from '../ui/objects.js';
import { callout, diff } from '../ui/parts.js';

/** Returns the Environment whose other services switch together with a service, if there is one. */
export async function environmentOf(service) {
  return (await list('environments')).map((view) => view.environment).find(({ services }) => services.length > 1 && services.includes(service));
}

async function difference(service, from, to) {
  const { changes } = await get(`services/${service}/diff`, { from, to });
  return h('div', h('h3', `${service}: r${from} → r${to}`), diff(changes));
}

async function planAlone(service, to) {
  const [view, rollouts] = await Promise.all([get(`services/${service}`), list('rollouts', { service })]);
  const { active } = view.service;
  const latest = newestRollouts(rollouts).find((rollout) => rollout.to === to);
  const whole = view.membership?.ensemble;
  return {
    title: to < active ? `Roll ${service} back to revision ${to}` : `Switch ${service} to revision ${to}`,
    effect: `Revision ${to} gets the traffic when its instances are healthy.`,
    details: [
      whole && callout('warn', 'This changes only one member.', h('p', `The page of the ensemble ${whole} rolls back all.`)),
      latest && hasFailed(latest) && callout('warn', `Revision ${to} has failed before.`, h('p', failureSentence(latest))),
      active > 0 && await difference(service, active, to),
    ],
    send: (options) => write('POST', `services/${service}/rollback`, { ...options, body: { to } }),
  };
}

/** The API undoes the newest deploy of an environment, for the services that still have its revisions. */
async function planTogether({ name, services }) {
  const views = await Promise.all(services.map((service) => get(`services/${service}`)));
  const rollouts = newestRollouts((await Promise.all(services.map((service) => list('rollouts', { service })))).flat());
  const deploys = rollouts.filter(({ kind, environment }) => kind === 'deploy' && environment?.name === name);
  const serves = (rollout) => views.some(({ service }) => service.name === rollout.service && service.active === rollout.to);
  const undone = deploys.filter((r) => r.environment.number === deploys[0].environment.number && r.from > 0 && (serves(r) || !isDone(r)));
  return {
    title: `Roll back the environment ${name}`,
    effect: `${services.join(', ')} switch together. This undoes their newest deploy.`,
    details: undone.length > 0 ? await Promise.all(undone.map((r) => difference(r.service, r.to, r.from))) : callout('info', 'No service has a revision to return to.'),
    send: (options) => write('POST', `environments/${name}/rollback`, options),
  };
}

/**
 * A service of an environment returns together with the others, whatever `to` is.
 * @param {string} label
 * @param {string} service
 * @param {number} [to]
 * @param {(applied: Data) => void} [onApplied]
 */
export function rollbackButton(label, service, to, onApplied) {
  return plannedButton(label, async () => {
    const environment = await environmentOf(service);
    const change = await (environment ? planTogether(environment) : planAlone(service, to));
    async function send(options) {
      const applied = await change.send(options);
      onApplied?.(applied);
      return applied;
    }
    return { ...change, send };
  }, 'danger');
}

export function environmentRollbackButton(environment) {
  return plannedButton('Roll back', () => planTogether(environment), 'danger');
}
