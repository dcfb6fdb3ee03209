/** @file The tasks of a service, and their runs. */

import { list, write } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { NONE, words } from '../../lib/format.js';
import { canDeploy } from '../../lib/session.js';
import { newestFirst } from '../../lib/time.js';
import { changeButton } from '../../ui/dialog.js';
import { ago, badge, card, code, muted } from '../../ui/parts.js';
import { table } from '../../ui/table.js';

const MAX_RUNS = 50;

/** @returns {import('../service.js').Tab} */
export function tasksTab(page, service) {
  const load = () => Promise.all([list('tasks', { service }), list('task-runs', { service })]);
  const render = ([tasks, runs]) => [
    card('Tasks', table({
      label: 'Tasks',
      rows: tasks,
      key: ({ spec }) => spec.name,
      none: 'The service declares no task.',
      columns: [
        ['Task', ({ spec }) => h('b', spec.name)],
        ['When', when, 'wide'],
        ['Last run', ({ last }) => (last ? [badge(last.state), ' ', ago(last.created)] : NONE)],
        ['Next run', ({ task, next }) => (task?.paused ? badge('paused') : ago(next))],
        canDeploy(service) && ['Actions', taskButtons, 'number'],
      ],
    })),
    runs.length > 0 && card(runs.length > MAX_RUNS ? `The latest ${MAX_RUNS} of ${runs.length} runs` : 'Latest runs', table({
      label: 'Runs',
      rows: newestFirst(runs, 'created').slice(0, MAX_RUNS),
      key: runName,
      columns: [
        ['Run', runName],
        ['State', (run) => badge(run.state)],
        ['Result', result, 'wide'],
        ['Started', (run) => ago(run.created)],
        canDeploy(service) && ['Action', (run) => !run.ended && cancelButton(run), 'number'],
      ],
    })),
  ];
  return { load, render };
}

const runName = ({ task, run }) => `${task}/${run}`;
const when = ({ spec }) =>
  (spec.schedule ? [code(spec.schedule), ' ', muted(spec.zone)] : words(spec.when ?? 'by hand'));

function result({ attempts, waiting, state }) {
  const { message = waiting, logs } = attempts?.at(-1)?.result ?? {};
  const isOpen = state === 'failed';
  return [message, logs && h('details', { open: isOpen }, h('summary', 'Last lines'), h('pre', logs.join('\n')))];
}

function taskButtons({ service, revision, spec, task }) {
  const action = (label, verb, effect, details) => changeButton({
    label,
    effect,
    details,
    title: `${label} the task ${spec.name}`,
    send: (options) => write('POST', `services/${service}/tasks/${spec.name}/${verb}`, options),
  });
  return [
    action('Run', 'runs', `A new instance of revision ${revision} runs it once.`,
      spec.command && h('pre', spec.command.join(' '))),
    spec.schedule && (task?.paused
      ? action('Resume', 'resume', 'The schedule starts runs again.')
      : action('Pause', 'pause', 'The schedule starts no run until you resume it.')),
  ];
}

function cancelButton(run) {
  return changeButton({
    label: 'Stop',
    kind: 'danger',
    title: `Stop the run ${runName(run)}`,
    effect: 'Its instance is stopped. What the command has done so far is not undone.',
    send: (options) => write('POST', `services/${run.service}/tasks/${run.task}/runs/${run.run}/cancel`, options),
  });
}
