/** @file The map of the overview: machines are columns, and services are rows. */

import { attempt, cached, get, list } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, percent, period } from '../lib/format.js';
import { canCheckCluster, canReadAll } from '../lib/session.js';
import { SECOND } from '../lib/time.js';
import { isRollingOut } from '../model/rollout.js';
import { isSilent, nodeRole, nodeState, serviceState } from '../model/states.js';
import { filterBox, filtered } from '../ui/form.js';
import { icon } from '../ui/icons.js';
import { serviceBadge } from '../ui/objects.js';
import { badge, card, meter, muted, toneOf } from '../ui/parts.js';
import { colourOf, sharesOf } from '../ui/revisions.js';
import { selectionOf } from './map-selection.js';

/** More rows would make each redraw slow. */
const MAX_ROWS = 120;
/** Up to this many rows fit on a screen, and keep their order. Of more, those come first in which something happens. */
const FEW_ROWS = 10;

/** @typedef {import('../model/placement.js').Row} Row */
/** @typedef {import('../lib/dom.js').Content} Content */

/** @param {import('../lib/page.js').Page} page */
export function clusterMap(page) {
  const check = cached(() => get('cluster/check')); // it plans the placement once for each node
  const measure = cached(() => get('usage')); // it asks each node; without it, the map only lacks its gauges

  async function load() {
    const [instances, volumes, routes, usage, losses] = await Promise.all([
      list('instances'), list('volumes'), list('routes'), attempt(measure('', 10 * SECOND)),
      page.query.node && canCheckCluster() ? attempt(check('', 4 * SECOND)) : undefined,
    ]);
    return { instances, volumes, routes, usage: usage.items ?? [], losses };
  }

  /**
   * @param {Data} status
   * @param {Data[]} nodes
   * @param {{rows: Row[], usage: Data[], losses?: Data}} picture
   * @param {{tabs: Content, findingsOf: (name: string) => Content}} frame What the map shares with the table of the services.
   */
  function render({ addresses = [] }, nodes, { rows, usage, losses }, { tabs, findingsOf }) {
    const selection = selectionOf(page.query, nodes, rows, losses);
    const matching = filtered(page, rows, ({ name, view }) => `${name} ${serviceState(view)}`);
    const shown = (rows.length > FEW_ROWS ? matching.toSorted((a, b) => rankOf(a) - rankOf(b)) : matching).slice(0, MAX_ROWS);

    const wires = wiresOf(shown.map((row) => selection?.endOf?.(row)));
    const beside = (row) => [selection?.noteOf(row), findingsOf(row.name)];

    const grid = h('table', { style: { '--nodes': nodes.length } },
      h('thead', h('tr', h('th', { scope: 'col' }, 'Service'), nodes.map((node) => nodeHead(page, node, addresses, usage)))),
      h('tbody', shown.map((row, i) => serviceRow(page, row, nodes, beside(row), wires[i]))));

    return card('Services', [
      h('div', { 'aria-live': 'polite' }, selection?.panel),
      h('div.map', { class: shown.length > FEW_ROWS && 'tall', role: 'group', 'aria-label': 'Services by machine', tabindex: 0 }, grid),
      h('p.map-foot.muted',
        shown.length < rows.length && h('b', `${shown.length} of ${count(rows.length, 'service')} are shown; the filter searches all. `),
        shown.length > FEW_ROWS && `Scroll in the map for its ${shown.length} rows. `,
        !canReadAll() && 'Your token sees only these services. ',
        'Select a machine to see what its loss would cost, or a service to see its calls and open it. r2 is an instance of revision 2.'),
    ], [addresses.filter(({ holders }) => holders.length === 0).map(unheldAddress), filterBox(page, 'Filter services'), tabs]);
  }
  return { load, render };
}

/** @param {Row} row */
function rankOf({ view }) {
  const tone = toneOf(serviceState(view));
  return [tone === 'bad', isRollingOut(view), tone === 'warn', true].indexOf(true);
}

/**
 * Returns the classes that draw the calls in each row. One line joins all ends, so it also passes the rows between them.
 * @param {(string | undefined)[]} ends
 */
function wiresOf(ends) {
  const first = ends.findIndex(Boolean);
  const last = ends.findLastIndex(Boolean);
  return ends.map((end, i) => {
    if (first === last || i < first || i > last) return undefined;
    return [i > first && 'up', i < last && 'down', end && `end is-${end}`].filter(Boolean).join(' ');
  });
}

/** @param {Data} view An AddressView. */
const unheldAddress = ({ address, unreachable }) => badge(`${address.ip}: ${unreachable ? 'holder unknown' : 'no holder'}`, 'bad');

/**
 * The name of a node or a service, which selects it.
 * @param {import('../lib/page.js').Page} page
 * @param {'node' | 'service'} kind
 * @param {string} name
 */
function selector(page, kind, name) {
  const isSelected = page.query[kind] === name;
  const onclick = () => page.reload({ node: undefined, service: undefined, [kind]: isSelected ? undefined : name });
  return h('button.select', { type: 'button', 'aria-label': `Select ${name}`, 'aria-pressed': String(isSelected), onclick },
    kind === 'node' && icon('nodes'), name);
}

/**
 * @param {import('../lib/page.js').Page} page
 * @param {Data} node
 */
const columnClass = (page, node) => [isSilent(node) && 'silent', page.query.node === node.name && 'supposed'].filter(Boolean).join(' ');

/**
 * @param {import('../lib/page.js').Page} page
 * @param {Data} node
 * @param {Data[]} addresses
 * @param {Data[]} usage Of all machines.
 */
function nodeHead(page, node, addresses, usage) {
  const held = addresses.filter(({ holders }) => holders.includes(node.name));
  const isSupposedLost = page.query.node === node.name && !isSilent(node);
  const measured = !isSilent(node) && usage.find((one) => one.node === node.name);
  return h('th', { scope: 'col', key: node.name, class: columnClass(page, node) },
    h('div.row', selector(page, 'node', node.name), isSupposedLost ? badge('if lost', 'warn') : badge(nodeState(node)),
      muted(nodeRole(node)),
      held.map(({ address, holders }) => badge(`holds ${address.ip.split('/')[0]}`, holders.length === 1 ? 'info' : 'bad'))),
    measured && gauges(measured));
}

/**
 * How full a machine is. Of several disks, the fullest counts.
 * @param {Data} usage
 */
function gauges({ cpu, cores, memory, memory_available: available, disks = [] }) {
  const shares = { CPU: cpu / cores, Memory: 1 - available / memory, Disk: Math.max(...disks.map(({ free, size }) => 1 - free / size)) };
  const known = Object.entries(shares).filter(([, share]) => Number.isFinite(share));
  return h('div.gauges', known.map(([name, share]) => meter(share, `${name} ${Math.round(100 * share)}%`)));
}

/**
 * @param {import('../lib/page.js').Page} page
 * @param {Row} row
 * @param {Data[]} nodes
 * @param {Content} note What the selection means for the service, and its findings.
 * @param {string} [wire] The classes of the calls that pass this row.
 */
function serviceRow(page, row, nodes, note, wire) {
  return h('tr', { key: row.name, class: page.query.service === row.name && 'selected' },
    h('th', { scope: 'row' }, h('div.row', selector(page, 'service', row.name), serviceBadge(row.view), note), release(row),
      wire && h('span.wire', { class: wire })),
    nodes.map((node) => h('td', { key: node.name, class: columnClass(page, node) }, place(row, node))));
}

/**
 * The share of the requests that a release has reached.
 * @param {Row} row
 */
function release({ name, view, routes }) {
  const route = routes.find(({ service }) => service === name);
  if (!isRollingOut(view) || !route) return undefined;

  const { to } = view.rollout.rollout;
  const shares = sharesOf(route);
  return h('div.release',
    h('div.bar', shares.map(({ number, share }) => h('span', { key: number, class: colourOf(number), style: { width: `${100 * share}%` } }))),
    muted(`${percent(shares.find(({ number }) => number === to)?.share ?? 0)} to r${to}`));
}

/**
 * @param {Row} row
 * @param {Data} node
 */
function place({ places, view: { membership } }, node) {
  const { instances = [], volumes = [], copy } = places.get(node.name) ?? {};
  const isPrimary = membership?.primary && membership.node === node.name && !isSilent(node);
  return h('div.row',
    instances.map(instanceChip),
    isPrimary && badge('primary', 'info'),
    volumes.map(({ volume, trouble }) =>
      h('span.data', { class: trouble && 'bad' }, icon('volumes'), `volume ${volume.name}`, trouble && ', unavailable')),
    copy && copyChip(copy));
}

/**
 * Every state but healthy has its word and a dashed border, so the map needs no colours.
 * @param {import('../model/placement.js').Place['instances'][number]} group
 */
function instanceChip({ revision, state, count: alike }) {
  const isHealthy = state === 'healthy';
  const look = isHealthy ? '' : `other ${toneOf(state) ?? ''}`;
  return h('span.instance', { key: `${revision} ${state}`, class: `${colourOf(revision)} ${look}` },
    alike > 1 && `${alike} × `, revision ? `r${revision}` : 'found', !isHealthy && ` ${state}`);
}

/** @param {Data} copy A VolumeReplicaView. */
function copyChip({ state, age }) {
  const [oldness, isCurrent] = [age ? `${period(age)} old` : 'age unknown', state === 'current'];
  return h('span.data.copy', { class: !isCurrent && 'warn' }, icon('copy'),
    state === 'empty' ? 'copy, empty' : `copy, ${oldness}`, state === 'behind' && ', behind');
}
