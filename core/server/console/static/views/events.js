/** @file What has happened in the last day, in the sentences of `instar events`. */

import { events } from '../lib/api.js';
import { dateTime } from '../lib/format.js';
import { canAudit } from '../lib/session.js';
import { MINUTE } from '../lib/time.js';
import { filterBox, filtered } from '../ui/form.js';
import { recordLink } from '../ui/objects.js';
import { badge, card, heading, muted, spoken, toneOf, withCommands } from '../ui/parts.js';
import { table } from '../ui/table.js';

const MAX_KEPT = 10_000;
const MAX_SHOWN = 200;

/** @returns {import('../lib/page.js').View} */
export function eventsView(page) {
  const { service } = page.query;
  const title = service ? `Events of ${service}` : 'Events';
  let notices = [];
  let after = 0;
  let nextKey = 0;

  /** Reads the events since the previous load. */
  async function load() {
    const signal = AbortSignal.any([page.signal, AbortSignal.timeout(MINUTE)]);
    const received = await Array.fromAsync(events('events', { service, since: '24h', after, end: true }, signal));
    after = received.at(-1)?.seq ?? after;
    const fresh = received.filter((event) => event.message).map((notice) => ({ ...notice, key: nextKey++ }));
    notices = [...fresh.reverse(), ...notices].slice(0, MAX_KEPT);
  }

  function render() {
    const rows = filtered(page, notices, ({ topic, severity, message, by }) => `${topic} ${severity} ${message} ${by}`);
    const content = table({
      label: 'Events',
      rows: rows.slice(0, MAX_SHOWN),
      key: (row) => row.key,
      columns: [
        ['Time', (row) => muted(dateTime(row.time))],
        ['Topic', (row) => [badge(row.topic, toneOf(row.severity)), spoken(row.severity)]],
        ['Event', (row) => withCommands({ hint: row.message, remedies: row.remedies }), 'wide'],
        canAudit() && ['By', (row) => row.by],
        canAudit() && ['Record', (row) => recordLink(row.seq), 'number'],
      ],
    });
    return [
      heading(title, { about: notices.length < MAX_KEPT ? 'What has happened in the last 24 hours.' : `The newest ${MAX_KEPT} events.` }),
      card(rows.length > MAX_SHOWN ? `The newest ${MAX_SHOWN} of ${rows.length}; the filter searches all` : 'Newest first', content, filterBox(page, 'Filter events')),
    ];
  }
  return { title, load, render };
}
