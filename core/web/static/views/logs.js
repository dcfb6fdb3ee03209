/** @file One instance with its output, live. */

import { get, lines, write } from '../lib/api.js';
import { h, redraw } from '../lib/dom.js';
import { saveFile } from '../lib/files.js';
import { clock } from '../lib/format.js';
import { keepReading } from '../lib/live.js';
import { canDeploy, canReadLogs } from '../lib/session.js';
import { changeButton } from '../ui/dialog.js';
import { filterBox, filtered } from '../ui/form.js';
import { instanceState, serviceLink } from '../ui/objects.js';
import { ago, badge, button, callout, card, empty, heading, link, problem } from '../ui/parts.js';
import { revision } from '../ui/revisions.js';

const MAX_LINES = 1000;
/** Colours and cursor movements for terminals. */
const ESCAPES = /\x1b\[[0-?]*[ -/]*[@-~]/g;

/** Keeps the latest lines of an instance in the returned object. */
function followOutput(id, signal) {
  const output = { lines: [], error: undefined };
  async function read(closed) {
    const received = []; // each connection begins with the tail, so it replaces the lines of the previous one
    let key = 0;
    for await (const json of lines(`instances/${id}/logs`, { follow: true, tail: MAX_LINES }, closed)) {
      const line = JSON.parse(json);
      received.push({ ...line, key: key++, text: line.text.replace(ESCAPES, '') });
      if (received.length > MAX_LINES) received.shift();
      Object.assign(output, { lines: received, error: undefined });
      redraw();
    }
  }
  keepReading(signal, read, (error) => (output.error = error?.status && error.status !== 404 ? error : undefined));
  return output;
}

/** @returns {import('../lib/page.js').View} */
export function logsView(page, id) {
  const output = canReadLogs() && followOutput(id, page.signal);
  /** The lines that stay on the screen while the user has scrolled up. */
  let held;

  function onscroll({ target }) {
    const isAtEnd = target.scrollHeight - target.scrollTop - target.clientHeight < 8;
    held = isAtEnd ? undefined : (held ?? [...output.lines]);
  }

  function rendered(element) {
    if (!held) element.scrollTop = element.scrollHeight;
  }

  function logCard() {
    const shown = filtered(page, held ?? output.lines, (line) => line.text);
    const content = h('div.log', { role: 'log', 'aria-live': 'off', 'aria-label': 'Output', tabindex: 0, onscroll, rendered },
      shown.map(({ key, time, stream, text }) => h('p', { key, class: stream }, time && h('time', clock(time)), h('span', text))),
      shown.length === 0 && empty(output.lines.length > 0 ? 'No line matches the filter.' : 'No output yet.'));
    return card('Logs', content, [
      held && button('Follow', () => (held = undefined), 'primary'),
      filterBox(page, 'Filter lines'),
      button('Download', () => saveFile(`${id}.log`, shown.map((line) => `${line.text}\n`).join(''))),
    ]);
  }

  function render(view) {
    const { instance, status } = view;
    const trouble = status?.failure?.message ?? status?.unhealthy ?? instance.reason;
    return [
      heading(id, {
        parent: link('#/instances', 'Instances'),
        state: badge(page.error?.status === 404 ? 'gone' : instanceState(view)),
        about: [serviceLink(instance.service), ' ', revision(instance.revision), ` · on ${instance.node} · created `, ago(instance.created)],
        actions: canDeploy() && changeButton({
          label: 'Replace',
          title: `Replace ${id}`,
          effect: 'A new instance of the same revision takes its place.',
          send: (options) => write('POST', `instances/${id}/replace`, options),
        }),
      }),
      trouble && callout('warn', trouble),
      output ? [problem(output.error), logCard()] : card('Logs', empty('The role viewer does not allow reading the output of instances.')),
    ];
  }
  return { title: id, kinds: ['instance', 'instance_status'], load: () => get(`instances/${id}`), render };
}
