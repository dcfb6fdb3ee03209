/** @file One instance with its output, live. */

import { get, lines, list, optional, statusOf, write } from '../lib/api.js';
import { redraw } from '../lib/dom.js';
import { saveFile } from '../lib/files.js';
import { connection, keepReading, untilPolling } from '../lib/live.js';
import { canDeploy, canReadLogs } from '../lib/session.js';
import { inContext, instanceState } from '../model/states.js';
import { changeButton } from '../ui/dialog.js';
import { filterBox, filtered } from '../ui/form.js';
import { LogBox, logText, MAX_LINES, plainLine } from '../ui/log.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, button, callout, card, empty, heading, link, problem } from '../ui/parts.js';
import { revision } from '../ui/revisions.js';

/** Keeps the latest lines of an instance in the returned object. */
function followOutput(id, signal) {
  /** @type {{lines: import('../ui/log.js').Line[], error?: Error}} */
  const output = { lines: [], error: undefined };
  async function read(closed) {
    const received = []; // each connection begins with the tail, so it replaces the lines of the previous one
    const follow = connection.state !== 'polling';
    let key = 0;
    function show() {
      Object.assign(output, { lines: received, error: undefined });
      redraw();
    }
    for await (const json of lines(`instances/${id}/logs`, { follow, tail: MAX_LINES }, follow ? AbortSignal.any([closed, untilPolling()]) : closed)) {
      received.push(plainLine(JSON.parse(json), key++));
      if (received.length > MAX_LINES) received.shift();
      if (follow) show();
    }
    if (received.length > 0) show();
  }
  keepReading(signal, read, (error) => (output.error = [0, 404].includes(statusOf(error)) ? undefined : error));
  return output;
}

/** @returns {import('../lib/page.js').View} */
export function logsView(page, id) {
  const output = canReadLogs() && followOutput(id, page.signal);
  const box = new LogBox();

  /** A link to an instance may be opened after its end. The nodes keep the last output for a day. */
  async function load() {
    try {
      const view = await get(`instances/${id}`);
      const [service, nodes] = await Promise.all([optional(get(`services/${view.instance.service}`)), list('cluster/nodes')]);
      return inContext([view], service ? [service] : [], nodes)[0];
    } catch (error) {
      if (statusOf(error) !== 404 || !output || (page.data && !page.data.instance.ended)) throw error;
      const ended = (await optional(get(`services/${id.replace(/-\w+$/, '')}/ended-logs`, { instance: id })))?.instances[0];
      if (!ended) throw error;
      output.lines = (ended.lines ?? []).map(plainLine);
      return { instance: ended };
    }
  }

  /** @param {ReturnType<typeof followOutput>} output */
  function logCard(output) {
    const shown = filtered(page, box.held ?? output.lines, (line) => line.text);
    const none = output.lines.length > 0 ? 'No line matches the filter.' : 'No output yet.';
    return card(output.lines.length < MAX_LINES ? 'Logs' : `The last ${MAX_LINES} lines`, box.render(output.lines, none, shown), [
      box.followButton(),
      filterBox(page, 'Filter lines'),
      button('Download', () => saveFile(`${id}.log`, logText(shown))),
    ]);
  }

  function render(view) {
    const { instance, status } = view;
    const isGone = Boolean(instance.ended) || statusOf(page.error) === 404;
    const trouble = status?.failure?.message ?? status?.unhealthy ?? instance.reason;
    return [
      heading(id, {
        parent: link('#/instances', 'Instances'),
        state: badge(isGone ? 'gone' : instanceState(view)),
        about: [serviceLink(instance.service), ' ', revision(instance.revision), ` · on ${instance.node} · `,
          instance.ended ? ['ended ', ago(instance.ended)] : ['created ', ago(instance.created)]],
        actions: canDeploy(instance.service) && !isGone && changeButton({
          label: 'Replace',
          title: `Replace ${id}`,
          effect: 'A new instance of the same revision takes its place.',
          send: (options) => write('POST', `instances/${id}/replace`, options),
        }),
      }),
      trouble && callout('warn', trouble),
      output ? [problem(output.error), logCard(output)] : card('Logs', empty('The role viewer does not allow reading the output of instances.')),
    ];
  }
  return { title: id, kinds: ['instance', 'instance_status'], load, render };
}
