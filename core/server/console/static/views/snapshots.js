/** @file Snapshots of the cluster, their schedules, and the drills that show that they can be restored. */

import { get, list, objects, post, request } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, count, dateTime, NONE, number, period } from '../lib/format.js';
import { canOperate } from '../lib/session.js';
import { recentVersions } from '../model/history.js';
import { changeButton } from '../ui/dialog.js';
import { form, input, submit, Task } from '../ui/form.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, button, callout, card, code, heading, muted, padded, problem } from '../ui/parts.js';
import { table } from '../ui/table.js';

/** @returns {import('../lib/page.js').View} */
export function snapshotsView(page) {
  const drill = new Task((place) => post('snapshots/drill', { in: place }));
  /** The node connects to a place with its own credentials. So a place from a link is listed only after the user has asked for it. */
  let asked;

  async function load() {
    const [schedules, drills, volumes] = await Promise.all([list('schedules'), loadDrills(), list('volume-snapshots')]);
    const place = page.query.in ?? schedules[0]?.url ?? drills[0]?.place;
    const isKnown = [asked, drills[0]?.place, ...schedules.map(({ url }) => url)].includes(place);
    const files = place && isKnown && canOperate() && (await get('snapshots', { in: place }).catch((error) => ({ error })));
    return { schedules, drills, volumes, place, files };
  }

  function listPlace(values) {
    asked = values.in.trim();
    page.reload({ in: asked });
  }

  const saveButton = (place) => changeButton({
    label: 'Save a snapshot',
    title: 'Save a snapshot',
    effect: `The state of the cluster and its audit log are written to ${place}.`,
    async send(options) {
      const { file } = await (await request('POST', 'snapshots', { ...options, body: { to: place } })).json();
      page.reload();
      return { note: `Saved ${file.name}` };
    },
  });

  const render = ({ schedules, drills, volumes, place, files }) => [
    heading('Snapshots', {
      about: 'A drill restores the newest snapshot into a scratch directory, and verifies every record.',
      actions: files && [saveButton(place), button('Run a drill', () => drill.run(place), 'primary')],
    }),
    drill.isRunning && callout('info', 'The drill is running.'),
    drill.result && callout('good', 'The newest snapshot can be restored.', h('p', drill.result.unrecorded)),
    problem(drill.error),
    card('Drills', drillTable(drills)),
    card('Schedules', scheduleTable(schedules)),
    canOperate() && card('Files', [
      padded(form('inline', listPlace, input('Directory or bucket', 'in', { required: true, value: place }), submit('List', undefined, ''))),
      files && (files.error ? padded(problem(files.error)) : fileTable(files.items)),
    ]),
    volumes.length > 0 && card('Snapshots of volumes', volumeTable(volumes)),
  ];
  return { title: 'Snapshots', kinds: ['schedule', 'drill', 'volume_snapshot'], load, render };
}

async function loadDrills() {
  const [newest] = await objects('drill');
  return newest ? recentVersions('drill', ...newest) : [];
}

const drillTable = (rows) => table({
  label: 'Drills',
  rows,
  none: 'No drill has run yet.',
  columns: [
    ['Time', (row) => muted(dateTime(row.at))],
    ['Result', (row) => (row.failure ? badge('failed') : badge('restored', 'good'))],
    ['Snapshot', (row) => [code(row.file ?? row.place), ' ', row.failure], 'wide'],
    ['Records', (row) => number(row.records), 'number'],
    ['Took', (row) => period(row.took ?? NONE), 'number'],
  ],
});

const scheduleTable = (rows) => table({
  label: 'Schedules',
  rows,
  none: ['No snapshots are scheduled. Add a schedule with ', code('instar snapshot schedule set'), '.'],
  columns: [
    ['Name', (row) => h('b', row.name)],
    ['Place', (row) => [code(row.url), row.failing && h('p', badge('failed'), ' ', row.failing.error)], 'wide'],
    ['Every', (row) => period(row.every)],
    ['Keeps', (row) => [row.keep && count(row.keep, 'snapshot'), row.keep_for && period(row.keep_for)].filter(Boolean).join(', ') || 'all'],
    ['Latest', (row) => ago(row.last?.time), 'number'],
  ],
});

const fileTable = (rows) => table({
  label: 'Files',
  rows,
  none: 'This place has no snapshot of the cluster.',
  columns: [
    ['File', (row) => code(row.name), 'wide'],
    ['Records', (row) => number(row.seq), 'number'],
    ['Size', (row) => bytes(row.bytes), 'number'],
    ['Saved', (row) => ago(row.time), 'number'],
  ],
});

const volumeTable = (rows) => table({
  label: 'Snapshots of volumes',
  rows,
  columns: [
    ['Service', (row) => serviceLink(row.service)],
    ['Snapshot', (row) => code(row.name)],
    ['State', (row) => badge(row.state)],
    ['Reason', (row) => row.failure ?? row.reason, 'wide'],
    ['Created', (row) => ago(row.created), 'number'],
  ],
});
