/** @file One rollout, live: its steps, the share of the traffic, the instances, and the measurements that decide. */

import { get, list, objects, optional } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { clock, count, dateTime, duration, number, percent, period, seconds } from '../lib/format.js';
import { now } from '../lib/time.js';
import { startOfRollout } from '../model/history.js';
import { failureSentence, hasFailed, isDone, isGood, resultOf, stepIndex, waitingSentence } from '../model/rollout.js';
import { inContext, instanceState } from '../model/states.js';
import { icon } from '../ui/icons.js';
import { instanceLink, loadByInstance, recordLink, rolloutBadge, serviceLink } from '../ui/objects.js';
import { ago, badge, callout, card, columns, diff, empty, heading, link, muted, padded, spoken } from '../ui/parts.js';
import { colourOf, revision, trafficBar, transition } from '../ui/revisions.js';
import { rolloutActions } from './rollout-actions.js';
import { analysisCard, latestVerdict, verdictSentence } from './rollout-analysis.js';

const STEP_NAMES = {
  provisioning: 'Provision', verifying: 'Verify', approving: 'Approval', canary: 'Canary', switching: 'Switch', baking: 'Bake', retiring: 'Keep warm',
};
/** For each revision. The view of the service has all. */
const MAX_INSTANCES = 12;

/** @returns {import('../lib/page.js').View} */
export function rolloutView(page, service, ordinal) {
  const id = `${service}/${ordinal}`;
  let changes;
  let start;

  async function load() {
    const [{ rollout, progress }, current, stored, routes, verdicts, interim, measured, nodes] = await Promise.all([
      get(`rollouts/${id}`), get(`services/${service}`), list('instances', { service }), list('routes', { service }),
      objects('verdict', { prefix: id }), optional(get(`rollouts/${id}/analysis`)), optional(get('load', { service })),
      list('cluster/nodes'),
    ]);
    const instances = inContext(stored, [current], nodes);
    if (rollout.from) changes ??= (await optional(get(`services/${service}/diff`, { from: rollout.from, to: rollout.to })))?.changes;
    start ??= (await optional(startOfRollout(rollout))) ?? {};
    const verdict = latestVerdict(rollout, verdicts.get(id), interim);
    return { rollout, progress, newest: current.service.rollouts, instances, routes, verdict, loads: loadByInstance(measured) };
  }

  function render({ rollout, progress, newest, instances, routes, verdict, loads }) {
    const isNewest = newest === rollout.number;
    return [
      heading(id, {
        parent: link('#/rollouts', 'Rollouts'),
        state: rolloutBadge(rollout),
        about: [serviceLink(service), ' ', transition(rollout), ' · started ', ago(rollout.started), rollout.author && ` by ${rollout.author}`,
          start.txn && [' · ', start.txn.meta.reason, ' ', recordLink(start.seq)]],
        actions: isNewest ? rolloutActions(rollout) : h('a.button', { href: `#/rollouts/${service}/${newest}` }, 'Newest rollout'),
      }),
      summary(rollout, progress),
      rollout.steps && steps(rollout, progress),
      columns(isNewest && trafficCard(routes, instances, loads), analysisCard(rollout, verdict)),
      columns(card('History', history(rollout)), changes?.length > 0 && card('Changes', padded(diff(changes)))),
    ];
  }
  return { title: `Rollout ${id}`, polls: true, load, render };
}

/** The state in a sentence, with the output of failed instances. */
function summary(rollout, progress) {
  const { undecided, troubles = [] } = progress;
  const output = (logs) => logs?.length > 0 && h('pre', logs.join('\n'));
  if (hasFailed(rollout)) return callout('bad', failureSentence(rollout), output(rollout.failure?.logs));
  if (rollout.phase === 'superseded') return callout('info', failureSentence(rollout));
  if (isGood(rollout)) return result(rollout);
  if (undecided) return callout('warn', `Waits for ${undecided}`);
  return callout('info', waitingSentence(progress) ?? 'The next step begins.',
    troubles.slice(0, 3).map(({ instance, node, message, logs }) => [h('p', `${instance} on ${node}: ${message}`), output(logs)]),
    troubles.length > 3 && h('p', `${troubles.length - 3} more have problems; open them below.`));
}

/** The verdict on a revision that has taken over. */
function result(rollout) {
  const { to, evidence } = rollout;
  if (resultOf(rollout) === 'broken') return callout('bad', `Revision ${to} has taken over, and fails.`, h('p', evidence.warning));
  if (resultOf(rollout) === 'doubtful') return callout('warn', `Revision ${to} has taken over.`, h('p', evidence.warning));
  return callout('good', `Revision ${to} has taken over.`, evidence && answers(evidence));
}

/**
 * Says what the clients of the new revision have got.
 * @param {{new: Record<string, number>, silent?: number}} evidence
 */
function answers({ new: { requests, errors, late = 0, abandoned = 0, cancelled = 0, unknown = 0 }, silent }) {
  const unanswered = late + abandoned + cancelled + unknown;
  if (requests + unanswered === 0) return false;

  const missing = silent ? ' The counts of some traffic targets are missing.' : '';
  if (unanswered === 0) return h('p', `It answered ${count(requests, 'request')}, and ${errors || 'none'} failed.${missing}`);
  return h('p', `It answered ${count(requests, 'request')}, of which ${errors} failed; ${unanswered} more had no answer.${missing}`);
}

/** Returns what a step is declared to wait for. */
function stepPlan(step) {
  if (step.approval) return count(step.approval.by, 'approval');
  if (step.manual) return 'until promoted';
  if (step.pause) return period(step.pause);
  return step.tasks?.join(', ') ?? { provisioning: 'new instances', verifying: 'health checks', switching: 'all traffic' }[step.phase] ?? '0s';
}

/** Returns how far the current step is. */
function stepProgress(step, progress) {
  const until = { canary: progress.step_until, baking: progress.bake_until, retiring: progress.keep_until }[step.phase];
  if (Date.parse(until) > now()) return `${duration(Date.parse(until) - now())} left`;
  if (step.phase === 'provisioning') return `${progress.created} of ${progress.wanted} created`;
  if (step.phase === 'verifying') return `${progress.healthy} of ${progress.wanted} healthy`;
  if (step.phase === 'switching' && step.replace) return `${progress.replaced ?? 0} of ${progress.wanted} replaced`;
  return stepPlan(step);
}

function steps(rollout, progress) {
  const reached = stepIndex(rollout);
  const hasStopped = hasFailed(rollout) || (isDone(rollout) && !isGood(rollout));
  function stateOf(index) {
    if (index !== reached) return index < reached ? 'done' : 'ahead';
    return hasStopped ? 'stopped' : 'current';
  }
  return h('ol.card.steps', { 'aria-label': 'Steps' }, rollout.steps.map((step, index) => {
    const state = stateOf(index);
    return h('li', { class: state, 'aria-current': state === 'current' && 'step' },
      h('span.mark', state === 'done' && icon('check'), state === 'stopped' && icon('cross'), spoken(state)),
      h('b', STEP_NAMES[step.phase] ?? step.phase, step.weight && ` ${step.weight}%`),
      muted(state === 'current' ? stepProgress(step, progress) : stepPlan(step)));
  }));
}

function trafficCard(routes, instances, loads) {
  const serving = instances.filter(({ instance }) => !instance.run);
  const pools = [...Map.groupBy(serving, ({ instance }) => instance.revision)].sort(([a], [b]) => a - b);
  return card('Traffic and instances', padded(
    routes.map(({ route }) => trafficBar(route)),
    pools.length === 0 && empty('The service has no instances.'),
    h('div.pools', pools.map(([ordinal, members]) => pool(ordinal, members, loads)))));
}

/** The instances of one revision. Of many, it shows those first that start, drain or fail. */
function pool(ordinal, members, loads) {
  const { healthy = [], others = [] } = Object.groupBy(members, (view) => (['healthy', 'warm'].includes(instanceState(view)) ? 'healthy' : 'others'));
  const shown = members.length > MAX_INSTANCES ? [...others, ...healthy].slice(0, MAX_INSTANCES) : members;
  function tile(view) {
    const { id, node } = view.instance;
    const { requests, errors, latency } = loads.get(id) ?? {};
    return h('li', { key: id, class: instanceState(view) },
      instanceLink(id),
      badge(instanceState(view)),
      h('p.muted', node,
        requests !== undefined && ` · ${number(requests)} req/s`,
        latency !== undefined && ` · p99 ${seconds(latency)}`,
        errors > 0 && h('b', ` · ${percent(errors / requests)} errors`)));
  }
  return h('div.pool', { key: ordinal, class: colourOf(ordinal) },
    h('h3', revision(ordinal), ' ', muted(`${healthy.length} of ${members.length} healthy`)),
    h('ul.tiles', shown.map(tile)),
    shown.length < members.length && link(`#/services/${members[0].instance.service}`, `${members.length - shown.length} more`));
}

function history({ history: phases = [], approvals = [], verdicts = [] }) {
  const entries = [
    ...verdicts.map((verdict) => ({ at: verdict.at, state: verdict.outcome, text: verdictSentence(verdict) })),
    ...approvals.map(({ at, by, reason, rejected }) => ({ at, state: rejected ? 'rejected' : 'approved', text: [`by ${by}`, reason && `: ${reason}`] })),
    ...phases.map(({ at, phase, note }) => ({ at, state: phase, text: note })),
  ].sort((a, b) => Date.parse(a.at) - Date.parse(b.at));
  const items = entries.map(({ at, state, text }, key) => h('li', { key }, h('time.muted', { title: dateTime(at) }, clock(at)), h('span', badge(state)), h('span', text)));
  return h('ol.history.padded', items.reverse());
}
