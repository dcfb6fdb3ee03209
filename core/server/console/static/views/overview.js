/** @file The overview: what needs a person, the map of the cluster, and the figures of all services. */

import { attempt, get, list, optional } from '../lib/api.js';
import { count, duration, NONE, number, percent, seconds } from '../lib/format.js';
import { DAY, HOUR, MINUTE, now } from '../lib/time.js';
import { findConcerns } from '../model/attention.js';
import { placeServices } from '../model/placement.js';
import { isRollingOut, rolloutID } from '../model/rollout.js';
import { nodeState, serviceState } from '../model/states.js';
import { filtered, select } from '../ui/form.js';
import { serviceBadge, serviceLink } from '../ui/objects.js';
import { badge, button, callout, card, code, figures, heading, link, muted, problem } from '../ui/parts.js';
import { bands } from '../ui/revisions.js';
import { table } from '../ui/table.js';
import { concernList } from './concerns.js';
import { ensembleCard } from './ensemble.js';
import { clusterMap } from './map.js';

const PERIODS = { hour: HOUR, day: DAY, week: 7 * DAY, month: 30 * DAY };
const PERIOD_LABELS = { hour: 'Last hour', day: 'Last day', week: 'Last week', month: 'Last month' };
const FIRST_CONCERNS = 5;

/** @returns {import('../lib/page.js').View} */
export function overviewView(page) {
  const history = { rollouts: new Map(), read: 0 };
  const map = clusterMap(page);

  /** The list of all rollouts is long, so it is read once a minute. The status has the newest one of each service. */
  async function loadRollouts(status) {
    const views = status.services.map((view) => view.rollout).filter(Boolean);
    const isOld = Date.now() - history.read > MINUTE;
    const stored = isOld ? await list('rollouts') : [];
    if (isOld) Object.assign(history, { rollouts: new Map(), read: Date.now() });
    for (const { rollout } of [...stored, ...views]) history.rollouts.set(rolloutID(rollout), rollout);
    return [...history.rollouts.values()];
  }

  async function load() {
    const [status, nodes, measured, vulnerable, placed] = await Promise.all([
      get('status'), list('cluster/nodes'), optional(get('load')), optional(get('vulnerabilities')), attempt(map.load()),
    ]);
    const rollouts = await loadRollouts(status);
    return {
      status,
      nodes: nodes.filter((node) => nodeState(node) !== 'removed'),
      concerns: findConcerns(status),
      picture: placed.error ? placed : { ...placed, rows: placeServices(status, nodes, placed) },
      services: joinServices(status, rollouts, measured, vulnerable),
      oldest: rollouts.reduce((time, rollout) => Math.min(time, Date.parse(rollout.started)), now()),
    };
  }

  const render = ({ status, nodes, concerns, picture, services, oldest }) => [
    heading('Overview', { about: `${status.leader ? `${status.leader} is the leader · ` : ''}instar ${status.version}` }),
    attention(page, concerns),
    problem(picture.error) ?? map.render(status, nodes, picture),
    totals(services, nodes),
    ensembleCard(services),
    serviceCard(page, services, oldest),
  ];
  return { title: 'Overview', polls: true, load, render };
}

/** Adds its rollouts, its load and the number of its open vulnerabilities to each ServiceView. */
function joinServices(status, rollouts, measured, vulnerable) {
  const rolloutsOf = Map.groupBy(rollouts, (rollout) => rollout.service);
  const loadOf = new Map(measured?.services?.map((load) => [load.service, load]));
  const affected = (vulnerable?.vulnerabilities ?? []).flatMap(({ services }) =>
    [...new Set(services?.filter((one) => one.status === 'open').map((one) => one.service))]);
  const vulnerabilitiesOf = Map.groupBy(affected, (name) => name);
  return status.services.map((view) => {
    const { name } = view.service;
    return { ...view, name, rollouts: rolloutsOf.get(name) ?? [], load: loadOf.get(name) ?? {}, vulnerabilities: vulnerabilitiesOf.get(name)?.length };
  });
}

function attention(page, concerns) {
  if (concerns.length === 0) return callout('good', 'Nothing needs your attention.');
  const shown = page.query.concerns ? concerns : concerns.slice(0, FIRST_CONCERNS);
  return card('Needs attention', concernList(shown),
    shown.length < concerns.length && button(`Show all ${concerns.length}`, () => page.setQuery({ concerns: 'all' })));
}

function totals(services, nodes) {
  const sum = (valueOf) => services.reduce((total, service) => total + (valueOf(service) ?? 0), 0);
  const requests = services.some(({ load }) => 'requests' in load) ? sum(({ load }) => load.requests) : undefined;
  const rollingOut = services.filter(isRollingOut).length;
  return figures(
    ['Services', number(services.length), rollingOut > 0 && `${rollingOut} rolling out`],
    ['Healthy instances', number(sum(({ healthy }) => healthy)), `of ${number(sum(({ service }) => service.count))}`],
    ['Requests per second', number(requests), requests > 0 && `${percent(sum(({ load }) => load.errors) / requests)} errors`],
    ['Ready nodes', nodes.filter((node) => nodeState(node) === 'ready').length, `of ${nodes.length}`]);
}

function findings({ name, violations, vulnerabilities, drifts }) {
  const all = [
    violations?.length && link('#/policies', badge(count(violations.length, 'violation'), 'warn')),
    vulnerabilities && link(`#/vulnerabilities?service=${name}`, badge(count(vulnerabilities, 'vulnerability', 'vulnerabilities'), 'bad')),
    drifts?.length && badge('drift', 'warn'),
  ].filter(Boolean);
  return all.length > 0 ? all.map((finding) => [finding, ' ']) : muted(NONE);
}

function serviceCard(page, services, oldest) {
  const period = Object.hasOwn(PERIODS, page.query.period) ? page.query.period : 'day';
  const start = Math.max(oldest, now() - PERIODS[period]);
  const content = table({
    label: 'Services',
    rows: filtered(page, services, (row) => `${row.name} ${serviceState(row)}`),
    key: (row) => row.name,
    none: services.length > 0 ? 'No service matches the filter.' : ['No services yet. Begin with ', code('instar init'), '.'],
    columns: [
      ['Service', (row) => serviceLink(row.name)],
      ['State', serviceBadge],
      ['Healthy', (row) => [row.healthy, muted(` / ${row.service.count}`)], 'number'],
      [`Revisions in the last ${duration(now() - start)}`, (row) => bands(row.rollouts, start), 'wide'],
      ['Req/s', (row) => number(row.load.requests), 'number'],
      ['p99', (row) => seconds(row.load.latency), 'number'],
      ['CPU', (row) => number(row.load.cpu), 'number'],
      ['Findings', findings],
    ],
  });
  const onchange = (event) => page.setQuery({ period: event.target.value });
  return card('Services', content, [page.query.q && muted(`Only those that match “${page.query.q}”`), select(PERIOD_LABELS, { 'aria-label': 'Period', value: period, onchange })]);
}
