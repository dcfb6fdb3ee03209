/** @file The time machine: the cluster after any record, its difference from another moment, and the return to it. */

import { get, list, optional, post, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count, dateTime, NONE, parseTime, percent, words } from '../lib/format.js';
import { canOperate } from '../lib/session.js';
import { compareMoments, findRecord, loadMoment } from '../model/moment.js';
import { instanceState, nodeState } from '../model/states.js';
import { confirmChange } from '../ui/dialog.js';
import { checkbox, form, input, submit, Task } from '../ui/form.js';
import { instanceTable, recordLink } from '../ui/objects.js';
import { badge, button, callout, card, code, columns, diff, empty, heading, muted, padded, problem } from '../ui/parts.js';
import { revision, sharesOf, transition } from '../ui/revisions.js';
import { table } from '../ui/table.js';

/** The number of differences that are shown at first, and that each click adds. */
const CHANGES_STEP = 10;

/**
 * The address has the records `at` and `compare`. Each follows the newest record while it is absent.
 * @returns {import('../lib/page.js').View}
 */
export function timeMachineView(page) {
  let shownChanges = CHANGES_STEP;
  const planning = new Task(planReturn);
  const jump = new Task(async ({ time }) => {
    const endOfSecond = parseTime(time).getTime() + 999;
    page.reload({ at: await findRecord(endOfSecond, page.data.newest) });
  });

  /** The past does not change, so the moments on the screen are not read again. */
  const momentAt = (seq) => [page.data?.moment, page.data?.other].find((known) => known?.seq === seq) ?? loadMoment(seq);

  async function load() {
    const [{ size: newest }, checkpoints] = await Promise.all([get('audit/head'), list('checkpoints')]);
    const [at, compare] = [page.query.at, page.query.compare].map((seq) => Number(seq) || newest);
    const moment = await momentAt(at);
    const other = compare === at ? moment : await momentAt(compare);
    const changes = at < compare ? compareMoments(moment, other) : compareMoments(other, moment);
    await Promise.all(changes.slice(0, shownChanges).map(addRevisionDiff));
    return { newest, checkpoints, moment, other, changes, ...joinObjects(moment.objects) };
  }

  function showMore() {
    shownChanges += CHANGES_STEP;
    page.reload();
  }

  const render = ({ newest, checkpoints, moment, other, changes, services, instances, nodes }) => [
    heading('Time machine', {
      about: 'The cluster as it was after any record of the audit log.',
      actions: canOperate() && moment.seq < newest && button('Go back to here…', () => planning.run(moment), 'primary'),
    }),
    problem(planning.error ?? jump.error),
    h('div.card.padded',
      slider(page, 'at', 'Moment', moment, newest),
      slider(page, 'compare', 'Compared with', other, newest),
      h('div.row.spread',
        form('inline', jump.run,
          input('Time', 'time', { type: 'datetime-local', step: 1, required: true, value: page.query.at && dateTime(moment.meta.clock ?? moment.meta.time) }),
          submit('Jump', jump, '')),
        h('div.row',
          checkpoints.length > 0 && muted('Checkpoints'),
          checkpoints.map(({ name, seq }) => button(name, () => page.reload({ at: seq }))),
          button('Now', () => page.reload({ at: undefined, compare: undefined }))))),
    columns(
      h('div.stack', card('Services at that moment', serviceTable(services)), card('Nodes', h('ul.tiles.padded', nodes.map(nodeTile)))),
      card(`Changes from #${Math.min(moment.seq, other.seq)} to #${Math.max(moment.seq, other.seq)}`,
        changeList(changes.slice(0, shownChanges)),
        [muted(count(changes.length, 'object')), changes.length > shownChanges && button('Show more', showMore)])),
    card('Instances at that moment', instanceTable(instances)),
  ];
  return { title: 'Time machine', load, render };
}

/** Adds the differences between the active revisions to the change of a service. */
async function addRevisionDiff(change) {
  const { kind, id, before, after, fields } = change;
  if (kind !== 'service' || !before?.active || !after.active || before.active === after.active) return;
  const answer = await optional(get(`services/${id}/diff`, { from: before.active, to: after.active }));
  fields.push(...(answer?.changes ?? []));
}

/** Joins stored objects into rows, as the API does for the current ones. */
function joinObjects(stored) {
  const instances = Array.from(stored.instance, ([id, instance]) => ({ instance, status: stored.instance_status.get(id) }));
  const healthy = Map.groupBy(instances.filter((view) => instanceState(view) === 'healthy'), ({ instance }) => `${instance.service}/${instance.revision}`);
  const routes = Map.groupBy(stored.route.values(), (route) => route.service);
  return {
    instances,
    services: Array.from(stored.service, ([name, service]) => (
      { ...service, healthy: healthy.get(`${name}/${service.active}`)?.length ?? 0, route: routes.get(name)?.[0] }
    )),
    nodes: Array.from(stored.node.keys(), (name) => ({ name, member: stored.member.get(name), status: stored.node_status.get(name) })),
  };
}

function slider(page, name, label, { seq, meta }, newest) {
  const value = Number(page.query[name]) || newest;
  // Browsers limit how often the address may change, so it follows only when the user releases the slider.
  function oninput({ target }) {
    page.query[name] = target.value;
    page.changed();
  }
  const onchange = ({ target }) => page.reload({ [name]: target.value });
  const description = { 'aria-label': label, 'aria-valuetext': `record ${seq}, ${dateTime(meta.clock ?? meta.time)}` };
  return h('div.slider', { class: name },
    h('div', muted(label), h('b', page.query[name] ? dateTime(meta.clock ?? meta.time) : 'Now')),
    h('div',
      h('input', { type: 'range', name, min: 1, max: newest, value, oninput, onchange, ...description }),
      h('p.muted', recordLink(seq), ' ', code(meta.verb), ` by ${meta.principal}`, meta.reason && ` · ${meta.reason}`)));
}

const nodeTile = (node) => h('li', h('b', node.name), badge(nodeState(node)));

function serviceTable(rows) {
  return table({
    label: 'Services',
    rows,
    none: 'There were no services.',
    columns: [
      ['Service', (row) => h('b', row.name)],
      ['Active', (row) => revision(row.active)],
      ['Traffic', ({ route }) => (route ? sharesOf(route).map(({ number, share }) => `${percent(share)} r${number}`).join(', ') : NONE)],
      ['Healthy', (row) => [row.healthy, muted(` / ${row.count}`)], 'number'],
    ],
  });
}

function changeList(changes) {
  if (changes.length === 0) return empty('No differences. Move a slider to compare two moments.');
  return padded(changes.map(({ kind, id, action, fields }) =>
    h('div', h('p', badge(action), ' ', muted(words(kind)), ' ', h('b', id)), diff(fields))));
}

/** Shows the plan of a return to a moment, and asks for the confirmation. */
async function planReturn(moment) {
  const { seq, meta } = moment;
  const to = { seq };
  const { plan, newer } = await post('return/plan', { to });
  const changed = (plan?.services ?? []).filter(({ action }) => action !== 'none');
  confirmChange({
    label: 'Go back',
    kind: 'danger',
    title: `Go back to ${dateTime(meta.clock ?? meta.time)}`,
    effect: `Services return to their declarations after record ${seq}, by rollouts. Data in volumes does not change.`,
    details: [
      changed.length === 0 && callout('info', 'The services of that moment are unchanged.'),
      changed.map(servicePlan),
      newer?.length > 0 && checkbox(`Delete the services that did not exist then: ${newer.join(', ')}`, 'prune'),
    ],
    send: (options, { prune }) => write('POST', 'return', { ...options, body: { to, delete_newer: Boolean(prune) } }),
  });
}

function servicePlan(plan) {
  return h('div',
    h('p', badge(plan.action), ' ', h('b', plan.service), ' ', plan.from !== plan.to && transition(plan), ' ',
      muted(`${plan.from_count ?? 0} → ${count(plan.count, 'instance')}`)),
    diff(plan.diff),
    plan.warnings?.map((warning) => h('p.muted', warning)));
}
