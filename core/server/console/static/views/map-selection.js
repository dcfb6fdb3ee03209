/** @file What the map says about the selected machine or service. */

import { h } from '../lib/dom.js';
import { count, period } from '../lib/format.js';
import { canCheckCluster } from '../lib/session.js';
import { lossOf } from '../model/loss.js';
import { isSilent, nodeState } from '../model/states.js';
import { serviceLinks } from '../ui/objects.js';
import { badge, muted, problem, withCommands } from '../ui/parts.js';

/** @typedef {import('../lib/dom.js').Content} Content */
/** @typedef {import('../model/placement.js').Row} Row */

/**
 * @typedef {object} Selection
 * @property {Content} panel Stands above the map.
 * @property {(row: Row) => Content} noteOf Stands beside the name of a service.
 * @property {(row: Row) => 'caller' | 'callee' | 'both' | undefined} [endOf] Its part in the calls that are drawn.
 */

/** Of more services that go on, the panel has only the number. Their rows say it. */
const MAX_NAMES = 12;

/**
 * @param {{node?: string, service?: string}} query
 * @param {Data[]} nodes
 * @param {Row[]} rows
 * @param {Data} [losses] The answer of /v1/cluster/check, or its error.
 * @returns {Selection | undefined}
 */
export function selectionOf(query, nodes, rows, losses) {
  const node = nodes.find(({ name }) => name === query.node);
  const row = rows.find(({ name }) => name === query.service);
  if (node) return ofNode(node, rows, losses);
  return row && ofService(row, rows);
}

/**
 * @param {string} title
 * @param {string} path The address of the selection's own view.
 * @param {...Content} parts
 */
const panel = (title, path, ...parts) => h('div.selection',
  h('div.row.spread', h('h3', title), h('a.button', { href: `#/${path}` }, `Open ${path.split('/')[1]}`)),
  h('div.parts', { role: 'group', 'aria-label': title, tabindex: 0 }, parts));

/**
 * @param {string} title
 * @param {Content[]} lines
 * @param {string} [none] Without it, a part without lines is left out.
 */
function part(title, lines, none) {
  if (lines.length === 0 && !none) return undefined;
  return h('div', h('h4', title), lines.length > 0 ? h('ul', lines.map((line) => h('li', line))) : muted(none));
}

/**
 * @param {Row} selected
 * @param {Row[]} rows
 * @returns {Selection}
 */
function ofService({ name, family, callers }, rows) {
  const callees = [...new Set(rows.filter((row) => row.callers.includes(family)).map((row) => row.family))];
  const links = (names) => (names.length > 0 ? [serviceLinks(names)] : []);
  return {
    panel: panel(`The calls of ${family}`, `services/${name}`,
      part('Is called by', links(callers), 'No service of this map.'),
      part('Calls', links(callees), 'No service of this map.')),
    noteOf: (row) => [
      callers.includes(row.family) && badge(`calls ${family}`, 'info'),
      callees.includes(row.family) && badge(`called by ${family}`),
    ],
    endOf(row) {
      const isSelected = row.family === family;
      const isCaller = isSelected ? callees.length > 0 : callers.includes(row.family);
      const isCallee = isSelected ? callers.length > 0 : callees.includes(row.family);
      if (isCaller) return isCallee ? 'both' : 'caller';
      return isCallee ? 'callee' : undefined;
    },
  };
}

/**
 * Returns why the cost of a loss cannot be shown, if it cannot.
 * @param {Data} node
 * @param {Data} [losses]
 * @returns {Content}
 */
function whyNoForecast(node, losses) {
  if (isSilent(node)) return h('p', `It is ${nodeState(node)} already. Its column shows what it had.`);
  if (!node.member) return h('p', 'It is the only node. All services would be down until it is back or restored.');
  if (!canCheckCluster()) return h('p', 'Only the roles admin and auditor may see what that would cost.');
  if (!losses) return h('p', 'Loading…');

  const isLeaderless = losses.risks?.some(({ code }) => code === 'no_leader');
  return isLeaderless ? h('p', 'That is unknown while the cluster has no leader.') : problem(losses.error);
}

/** @param {Data} finding Its loss has data. */
function lostWrites({ family, code, loss }) {
  const what = {
    recent: `up to ${loss.up_to && period(loss.up_to)}`,
    unsaved: 'all that no backup has, unless the node of its volume returns',
    unknown: ['loss_member', 'loss_majority'].includes(code) ? 'what no other member has' : 'all that no copy or backup has',
  };
  return [h('b', family), `: ${what[loss.data] ?? what.unknown}`];
}

/**
 * @param {Data} node
 * @param {Row[]} rows
 * @param {Data} [losses]
 * @returns {Selection}
 */
function ofNode(node, rows, losses) {
  const [title, path] = [`If ${node.name} is lost`, `nodes/${node.name}`];
  const why = whyNoForecast(node, losses);
  if (why) return { panel: panel(title, path, why), noteOf: () => undefined };

  const { pauses, writes, others, waiting, goOn } = lossOf(node.name, losses.risks, rows);
  const finding = (risk) => [h('p', risk.message), risk.hint && h('p.muted', withCommands(risk))];
  const calling = [...waiting].map(([caller, callees]) => `${caller} would run, but miss ${callees.join(', ')}`);
  const going = goOn.length > MAX_NAMES ? count(goOn.length, 'service') : goOn.join(', ');

  function noteOf({ family }) {
    if (pauses.some((pause) => pause.family === family)) return badge('would pause', 'bad');
    if (waiting.has(family)) return badge(`would miss ${waiting.get(family)?.join(', ')}`, 'warn');
    return goOn.includes(family) && badge('would go on');
  }

  return {
    panel: panel(title, path,
      part('Pauses', [...pauses.map(finding), ...calling], 'No service.'),
      part('Lost writes', writes.map(lostWrites), 'None.'),
      part('Goes on', going ? [going] : [], 'No service.'),
      part('Also', others.map(finding))),
    noteOf,
  };
}
