/** @file The kept output of a service, from all nodes and revisions. */

import { attempt, cached, lines, Problem } from '../../lib/api.js';
import { saveFile } from '../../lib/files.js';
import { count, parseDuration } from '../../lib/format.js';
import { MINUTE, now, SECOND } from '../../lib/time.js';
import { form, input, periodOf, periodSelect, submit } from '../../ui/form.js';
import { LogBox, logText, MAX_LINES, plainLine } from '../../ui/log.js';
import { button, callout, card, padded, problem } from '../../ui/parts.js';

const DEFAULT_PERIOD = '24h';

/** @returns {import('../service.js').Tab} */
export function logsTab(page, service) {
  const box = new LogBox();

  const search = cached(async ({ period, text }) => {
    const query = { text, tail: MAX_LINES, since: new Date(now() - parseDuration(period)).toISOString() };
    const signal = AbortSignal.any([page.signal, AbortSignal.timeout(MINUTE)]);
    const entries = await Array.fromAsync(lines(`services/${service}/logs`, query, signal), (json) => JSON.parse(json));
    if (!entries.at(-1)?.end) throw new Problem(0, 'The search was interrupted.');
    return {
      found: entries.filter(({ line }) => line).map(({ line, instance }, i) => plainLine({ ...line, instance }, i)),
      gaps: entries.filter(({ missing }) => missing),
    };
  });

  /** A search for a text may read all output on all nodes, so it is repeated rarely. */
  function load() {
    const { q: text } = page.query;
    return attempt(search({ period: periodOf(page, DEFAULT_PERIOD), text }, text ? MINUTE / 2 : 2 * SECOND))
      .then((result) => ({ result }));
  }

  function onSearch(values) {
    box.follow();
    page.reload(values);
  }

  function render({ result }) {
    const { found = [], gaps = [], error } = result;
    const field = input('Lines with this text', 'q', { type: 'search', maxlength: 1024, value: page.query.q });
    return [
      problem(error),
      gaps.map(({ node, missing }) => callout('warn', `Lines of ${node} may be missing: ${missing}`)),
      card(`${found.length === MAX_LINES ? 'The last ' : ''}${count(found.length, 'line')}`, [
        padded(form('inline', onSearch, field, submit('Search'))),
        !error && box.render(found, page.query.q ? 'No line of this period matches.' : 'No output in this period.'),
      ], [
        box.followButton(),
        periodSelect(page, DEFAULT_PERIOD, onSearch),
        button('Download', () => saveFile(`${service}.log`, logText(box.held ?? found))),
      ]),
    ];
  }
  return { load, render };
}
