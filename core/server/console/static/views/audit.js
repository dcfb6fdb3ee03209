/** @file The audit explorer: searches the log by who, what, why and when. */

import { get, queryString } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { saveFile } from '../lib/files.js';
import { count, dateTime, parseTime } from '../lib/format.js';
import { SECOND } from '../lib/time.js';
import { checkbox, form, input, submit, Task } from '../ui/form.js';
import { recordLink } from '../ui/objects.js';
import { button, card, code, heading, muted, problem } from '../ui/parts.js';
import { table } from '../ui/table.js';

/** The beginnings of the principals under which instar records its own work. */
const INTERNAL_PRINCIPALS = 'controller,autoscaler,patcher,agent:';
const MAX_SEARCH = 5 * SECOND;

/** Returns a time of the address for the API, which explains an invalid one. */
const timestamp = (text) => text && (new Date(text).toJSON() ?? text);

async function saveCheckpoint() {
  const { head, note } = await get('audit/checkpoint');
  saveFile(`checkpoint-${head.size}.txt`, note);
}

/** @returns {import('../lib/page.js').View} */
export function auditView(page) {
  const saving = new Task(saveCheckpoint);

  /** The API reads a part of the log for each answer, so the search goes on while it has found nothing. */
  async function load() {
    const { principal, verb, object, reason, since, until, before, all } = page.query;
    const without = !all && !principal && INTERNAL_PRINCIPALS;
    const query = { principal, verb, object, reason, without, since: timestamp(since), until: timestamp(until), limit: 50 };
    const end = Date.now() + MAX_SEARCH;
    let found = await get('audit/records', { ...query, before });
    while (found.items.length === 0 && found.next && Date.now() < end && !page.signal.aborted) {
      found = await get('audit/records', { ...query, before: found.next });
    }
    const summaries = await get('audit/changes', { seq: found.items.map((record) => record.seq).join(), brief: true });
    return { ...found, items: found.items.map((record, i) => ({ ...record, summary: summaries[i].summary })) };
  }

  const pageLink = (label, before) => h('a.button', { href: `#/audit${queryString({ ...page.query, before })}` }, label);

  const render = ({ items, next, seq }) => [
    heading('Audit log', {
      about: `${count(seq, 'record')}. Keep a checkpoint outside the cluster, and you can prove later that none was changed.`,
      actions: button('Download checkpoint', saving.run),
    }),
    problem(saving.error),
    h('div.card.padded', { role: 'search' }, searchForm(page)),
    card('Records', recordTable(items, next), [
      !page.query.all && !page.query.principal && muted('Without what instar did by itself.'),
      next && muted(`This page ends at record ${next}.`),
      page.query.before && pageLink('Newest'),
      next && pageLink('Older', next),
    ]),
  ];
  return { title: 'Audit log', kinds: page.query.before ? [] : undefined, load, render };
}

function searchForm(page) {
  const criterion = (label, name, props) => input(label, name, { value: page.query[name], ...props });
  const time = (label, name) => input(label, name, { type: 'datetime-local', value: dateTime(page.query[name]).slice(0, 16) });
  /**
   * The address has times in UTC, so that it shows the same records in every time zone.
   * @param {Object<string, string>} values
   */
  function search({ since, until, ...texts }) {
    const trimmed = Object.entries(texts).map(([name, value]) => [name, value.trim()]);
    const [from, to] = [since, until].map((text) => text && parseTime(text).toJSON());
    page.reload({ before: undefined, all: undefined, ...Object.fromEntries(trimmed), since: from, until: to });
  }
  return form('stack', search,
    h('div.inline',
      criterion('Who', 'principal', { placeholder: 'token:ci' }),
      criterion('What', 'verb', { placeholder: 'service.apply' }),
      criterion('Object', 'object', { placeholder: 'service/shop' }),
      criterion('Why', 'reason', { placeholder: 'a part of the reason' })),
    h('div.inline',
      time('From', 'since'),
      time('Until', 'until'),
      checkbox('Include what instar did by itself', 'all', { checked: Boolean(page.query.all) }),
      submit('Search')));
}

function recordTable(rows, next) {
  return table({
    label: 'Records',
    rows,
    key: (row) => row.seq,
    none: next ? `No record matches, back to record ${next}. "Older" continues the search.` : 'No record matches.',
    columns: [
      ['Record', (row) => recordLink(row.seq)],
      ['Time', (row) => muted(dateTime(row.txn.meta.clock ?? row.txn.meta.time))],
      ['Who', (row) => row.txn.meta.principal],
      ['What', (row) => code(row.txn.meta.verb)],
      ['Change', (row) => row.summary, 'wide'],
      ['Why', (row) => row.txn.meta.reason, 'wide'],
    ],
  });
}
