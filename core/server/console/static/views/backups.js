/** @file The repository for backups: its schedules, its backups and its jobs. */

import { attempt, get, ifExists, list, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { bytes, dateTime, period } from '../lib/format.js';
import { canAudit, canOperate } from '../lib/session.js';
import { newestFirst } from '../lib/time.js';
import { changeButton } from '../ui/dialog.js';
import { input } from '../ui/form.js';
import { serviceLinks } from '../ui/objects.js';
import { ago, badge, card, code, empty, facts, heading, muted, padded, problem } from '../ui/parts.js';
import { loadRisks, riskCallout } from '../ui/problems.js';
import { table } from '../ui/table.js';
import { drillBadge } from '../ui/volumes.js';

/**
 * Returns a function that reads the repository, its jobs and its catalog of backups.
 * The store with the catalog may be slow or down. So it is read only after a job, and nothing waits for it.
 */
export function backupReader(page) {
  let catalog = {};
  let version = '';

  async function readCatalog(wanted) {
    version = wanted;
    const answer = await attempt(get('backups'));
    if (version !== wanted) return;
    catalog = { ...answer, items: answer.items ?? [] };
    page.changed();
  }

  return async () => {
    const repository = await ifExists(get('backup/repository'));
    if (!repository) return {};
    const jobs = newestFirst(await list('backup/jobs'), 'created');
    const current = `${repository.id} ${jobs.find((job) => job.ended)?.ended}`;
    if (canAudit() && current !== version) readCatalog(current);
    return { repository, jobs, catalog };
  };
}

/** @returns {import('../lib/page.js').View} */
export function backupsView(page) {
  const read = backupReader(page);
  const load = () => Promise.all([read(), loadRisks('backup_', 'drill_')]);
  return { title: 'Backups', polls: true, load, render };
}

const render = ([{ repository, jobs, catalog }, risks]) => [
  heading('Backups', {
    about: 'The state, the secrets and the volumes of the cluster. To restore a service, open its data.',
    actions: repository && canOperate() && actions(repository),
  }),
  risks.map(riskCallout),
  card('Repository', repository
    ? repositoryFacts(repository)
    : empty('Nothing is backed up. Begin with ', code('instar backup init'), '.')),
  repository && canAudit() && card('Backups', backupTable(catalog)),
  repository && card('Drills', drillTable(repository), canOperate() && drillButton()),
  repository && card('Jobs', jobTable(jobs)),
];

function scheduleLine({ name, at, zone, drill, keep = {} }) {
  const kept = Object.entries(keep).map(([kind, number]) => `${number} ${kind}`).join(', ');
  return h('p', h('b', name), ' ', code(at), ' ', zone, muted(` · keeps ${kept || 'all'}`, drill && ' · with a drill'));
}

function repositoryFacts({ address, append_only: isAppendOnly, complete, schedules, exclude }) {
  return padded(facts({
    Address: [code(address), ' ', isAppendOnly && badge('append only')],
    'Last complete': complete ? ago(complete) : badge('never', 'warn'),
    Schedules: schedules?.map(scheduleLine) ?? ['None. Add one with ', code('instar backup schedule'), '.'],
    Excluded: exclude?.join(', '),
  }));
}

function actions({ paused, address }) {
  if (paused) {
    return changeButton({
      label: 'Resume',
      title: 'Resume the backups',
      effect: `This cluster writes to ${address} again, and deletes expired backups there. Do not do this in a trial.`,
      send: (options) => write('POST', 'backup/resume', options),
    });
  }
  const share = { type: 'number', min: 1, max: 100, required: true, value: 10 };
  return [
    changeButton({
      label: 'Check',
      title: 'Check the backups',
      effect: 'A job verifies the repository, and downloads a part of its data for that.',
      details: input('Percent of the data', 'percent', share),
      send: (options, { percent }) => write('POST', 'backup/check', { ...options, query: { percent } }),
    }),
    changeButton({
      label: 'Back up now',
      kind: 'primary',
      title: 'Back up now',
      effect: `A job takes snapshots of the volumes, and sends them with the state to ${address}.`,
      send: (options) => write('POST', 'backups', options),
    }),
  ];
}

/** A table of the catalog from backupReader. `action` returns the button for a backup. */
export function backupTable({ items, error }, action) {
  if (error) return padded(problem(error));
  const content = ({ services = [], lacks }) =>
    [serviceLinks(services, 'data'), lacks?.map((what) => h('p', `Lacks ${what}`))];
  return table({
    label: 'Backups',
    rows: items,
    key: (row) => row.name,
    none: items ? 'No backups yet.' : 'Reading the repository…',
    columns: [
      ['Backup', (row) => h('b', row.name)],
      ['State', (row) => (row.lacks ? badge(row.damaged ? 'damaged' : 'incomplete', 'warn') : badge('complete', 'good'))],
      ['Taken', (row) => dateTime(row.time)],
      ['Cluster', (row) => row.cluster],
      ['Data of', content, 'wide'],
      ['Size', (row) => bytes(row.bytes), 'number'],
      action && ['Action', action, 'number'],
    ],
  });
}

const drillButton = () => changeButton({
  label: 'Run a drill',
  title: 'Run a drill',
  effect: 'The leader restores the newest backup in a sandbox, and checks its services there. No service changes.',
  send: (options) => write('POST', 'backup/drill', { ...options, body: {} }),
});

const drillTable = ({ drills = {} }) => table({
  label: 'Drills',
  rows: Object.values(drills),
  key: (row) => row.service,
  none: 'No drill has tested a backup yet.',
  columns: [
    ['Service', (row) => serviceLinks([row.service], 'data')],
    ['Outcome', drillBadge],
    ['Details', ({ failure, notes = [] }) => [failure?.message, notes.map((note) => h('p', note))], 'wide'],
    ['Age of data', (row) => row.data_age && period(row.data_age), 'number'],
    ['Served after', (row) => row.served_after && period(row.served_after), 'number'],
    ['When', (row) => ago(row.at)],
  ],
});

/** The services that have failed in a drill or a rehearsal, with their last lines. */
function failedServices(report) {
  return [report, report?.change, report?.rollback]
    .flatMap((step) => step?.services ?? [])
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ service, failure: { message, logs } }) => [h('p', `${service}: ${message}`), logs && h('pre', logs.join('\n'))]);
}

function jobState({ ended, failure }) {
  if (!ended) return 'running';
  return failure ? 'failed' : 'succeeded';
}

/** A table of BackupJobView. */
export function jobTable(rows) {
  const stopButton = ({ name, ended }) => !ended && changeButton({
    label: 'Stop',
    kind: 'danger',
    title: `Stop the job ${name}`,
    effect: 'The job ends without a result.',
    send: (options) => write('POST', `backup/jobs/${name}/cancel`, options),
  });
  return table({
    label: 'Jobs',
    rows,
    key: (row) => row.name,
    none: 'No job has run yet.',
    columns: [
      ['Job', (row) => [h('b', row.action), ' ', row.service]],
      ['State', (row) => badge(jobState(row))],
      ['Result', (row) => [row.failure ?? row.result ?? row.progress, failedServices(row.report)], 'wide'],
      ['Started', (row) => ago(row.created)],
      canOperate() && rows.some((row) => !row.ended) && ['Action', stopButton, 'number'],
    ],
  });
}
