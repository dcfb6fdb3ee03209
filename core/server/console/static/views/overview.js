/** @file The overview: what needs a person, and all services: as a map of the cluster, or as a table of their figures. */

import { attempt, get, list, optional } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, duration, NONE, number, percent, seconds } from '../lib/format.js';
import { DAY, HOUR, MINUTE, now } from '../lib/time.js';
import { findConcerns } from '../model/attention.js';
import { placeServices } from '../model/placement.js';
import { isRollingOut, rolloutID } from '../model/rollout.js';
import { nodeState, serviceState } from '../model/states.js';
import { filterBox, filtered, select } from '../ui/form.js';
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
    const picture = placed.error ? placed : { ...placed, rows: placeServices(status, nodes, placed) };
    return {
      status,
      nodes: nodes.filter((node) => nodeState(node) !== 'removed'),
      concerns: findConcerns(status, picture.rows),
      picture,
      services: joinServices(status, rollouts, measured, vulnerable),
      oldest: rollouts.reduce((time, rollout) => Math.min(time, Date.parse(rollout.started)), now()),
    };
  }

  function serviceList({ status, nodes, picture, services, oldest }) {
    const isTable = page.query.view === 'table';
    const tabs = button(isTable ? 'Show the map' : 'Show load and revisions', () => page.setQuery({ view: isTable ? undefined : 'table' }));
    if (isTable || services.length === 0) return serviceCard(page, services, oldest, services.length > 0 && tabs);
    if (picture.error) return [problem(picture.error), serviceCard(page, services, oldest)];

    const byName = new Map(services.map((service) => [service.name, service]));
    return map.render(status, nodes, picture, { tabs, findingsOf: (name) => findings(byName.get(name)) });
  }

  const render = (data) => [
    heading('Overview', { about: `${data.status.leader ? `${data.status.leader} is the leader · ` : ''}instar ${data.status.version}` }),
    attention(page, data.concerns, data.picture.volumes),
    serviceList(data),
    totals(data.services, data.nodes),
    ensembleCard(data.services),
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

/**
 * What the overview says without a problem. A copy of a volume is no backup: it also has each mistake at once.
 * @param {Data[]} [volumes] VolumeViews. If they could not be read, it is unknown whether all is well.
 */
function calm(volumes) {
  if (!volumes) return undefined;

  const unsaved = volumes.filter((view) => view.declared && !view.last_backup);
  if (unsaved.length === 0) return callout('good', 'Nothing needs your attention.');

  const names = unsaved.map(({ volume }) => `${volume.service}/${volume.name}`);
  const which = names.length > FIRST_CONCERNS ? count(names.length, 'volume') : names.join(', ');
  return callout('info', `The status has no problem, but no backup has the data of ${which}.`, h('p', link('#/backups', 'Open the backups')));
}

function attention(page, concerns, volumes) {
  if (concerns.length === 0) return calm(volumes);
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
  return all.length > 0 && all.map((finding) => [finding, ' ']);
}

function serviceCard(page, services, oldest, tabs) {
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
      ['Findings', (row) => findings(row) || muted(NONE)],
    ],
  });
  const onchange = (event) => page.setQuery({ period: event.target.value });
  return card('Services', content, [select(PERIOD_LABELS, { 'aria-label': 'Period', value: period, onchange }), filterBox(page, 'Filter services'), tabs]);
}
