/** @file Hints carry their commands of the client as data. This finds the view that shows or does the same. */

/** @typedef {{command: string, args?: string[]}} Remedy */

/**
 * The name of a command, its arguments, the words that replace it in a sentence, and the view. Each * is the name of an
 * object, and $1 is the first one.
 * @type {[string, string[], string, string][]}
 */
const VIEWS = [
  ['status', [], 'the overview', ''],
  ['status', ['*'], 'the page of $1', 'services/$1'],
  ['wait', ['*'], 'the page of $1', 'services/$1'],
  ['top', [], 'the overview', ''],
  ['top', ['-service', '*'], 'the page of $1', 'services/$1'],
  ['logs', ['*'], 'the logs of $1', 'services/$1/logs'],
  ['service show', ['*'], 'the page of $1', 'services/$1'],
  ['service restart', ['*'], 'a restart of $1', 'services/$1'],
  ['service maintenance', ['*', 'off'], 'end the maintenance of $1', 'services/$1'],
  ['rollback', ['*'], 'roll back $1', 'services/$1'],
  ['instance replace', ['*'], 'the page of $1', 'instances/$1'],
  ['rollout show', ['*/*'], 'the rollout $1/$2', 'rollouts/$1/$2'],
  ['rollout watch', ['*/*'], 'the rollout $1/$2', 'rollouts/$1/$2'],
  ['scale explain', ['*'], 'the scaling of $1', 'scaling/$1'],
  ['task logs', ['*', '*'], 'the last lines of $2', 'services/$1/tasks'],
  ['task run', ['*', '*'], 'run $2', 'services/$1/tasks'],
  ['task resume', ['*', '*'], 'resume $2', 'services/$1/tasks'],
  ['volume show', ['*/*'], 'the page of $1/$2', 'services/$1/data'],
  ['volume failover', ['*'], 'fail over $1', 'services/$1/data'],
  ['volume verify', ['*'], 'verify the copies of $1', 'services/$1/data'],
  ['volume accept-loss', ['*'], 'accept the loss', 'services/$1/data'],
  ['volume restore', ['*', '*'], 'a restore of $2', 'services/$1/data'],
  ['volume snapshot', ['*'], 'take a snapshot of $1', 'services/$1/data'],
  ['volume snapshot list', [], 'the list of snapshots', 'snapshots'],
  ['backup restore', ['*'], 'restore $1 from a backup', 'services/$1/data'],
  ['backup create', [], 'back up now', 'backups'],
  ['backup check', [], 'check the backups', 'backups'],
  ['backup resume', [], 'resume the backups', 'backups'],
  ['backup drill', [], 'run a drill', 'backups'],
  ['backup list', [], 'the page of the backups', 'backups'],
  ['backup status', [], 'the page of the backups', 'backups'],
  ['snapshot schedule list', [], 'the list of schedules', 'snapshots'],
  ['cluster status', [], 'the page of the nodes', 'nodes'],
  ['cluster remove', ['*'], 'remove $1', 'nodes/$1'],
  ['cluster remove', ['*', '-wait'], 'remove $1', 'nodes/$1'],
  ['node show', ['*'], 'the page of $1', 'nodes/$1'],
  ['node drain', ['*'], 'drain $1', 'nodes/$1'],
  ['node drain', ['-undo', '*'], 'end the drain of $1', 'nodes/$1'],
  ['certificate renew', ['*'], 'renew the certificate', 'certificates'],
  ['source show', ['*'], 'the source $1', 'sources'],
  ['patch show', ['*'], 'the patch $1', 'patches'],
  ['policy show', ['*'], 'the policy $1', 'policies'],
  ['policy violations', ['-policy', '*'], 'the policy $1', 'policies'],
  ['vulnerabilities', [], 'the list of vulnerabilities', 'vulnerabilities'],
];

/** Names have no capitals, so a placeholder such as NAME makes no link. */
const NAME = /^[a-z0-9][a-z0-9.-]*$/;

/**
 * Returns the names in some arguments, if those have the wanted form.
 * @param {string[]} args
 * @param {string[]} form
 */
function namesIn(args, form) {
  const given = args.flatMap((arg) => arg.split('/'));
  const wanted = form.flatMap((arg) => arg.split('/'));
  const fits = (word, i) => (wanted[i] === '*' ? NAME.test(word) : word === wanted[i]);
  return given.length === wanted.length && given.every(fits) ? given.filter((_, i) => wanted[i] === '*') : undefined;
}

/**
 * Returns a command as it is typed, and its link if the console has a view for it.
 * @param {Remedy} remedy
 * @returns {{text: string, isCode: boolean, label?: string, href?: string}}
 */
function partOf({ command, args = [] }) {
  const part = { text: ['instar', command, ...args].join(' '), isCode: true };
  for (const [name, form, label, view] of VIEWS) {
    const names = name === command && namesIn(args, form);
    if (!names) continue;

    const fill = (template) => template.replace(/\$(\d)/g, (_, number) => names[number - 1]);
    return { ...part, label: fill(label), href: `#/${fill(view)}` };
  }
  return part;
}

/**
 * Splits a text at backticks, between which stands code.
 * @param {string} text
 */
const splitCode = (text) => text.split('`').map((part, i) => ({ text: part, isCode: i % 2 === 1 }));

/**
 * Splits a hint into plain parts, code, and its commands. A command that the text does not spell out follows it.
 * @param {string} text
 * @param {Remedy[]} remedies In the order of the text.
 * @returns {{text: string, isCode?: boolean, label?: string, href?: string}[]}
 */
export function splitCommands(text, remedies) {
  const parts = [];
  let rest = text;
  for (const command of remedies.map(partOf)) {
    const at = rest.indexOf(command.text);
    if (at < 0) {
      parts.push(...splitCode(`${rest} `), command);
      rest = '';
      continue;
    }

    // The backticks around a command go with it.
    const before = rest.slice(0, at);
    const ticks = before.endsWith('`') ? 1 : 0;
    parts.push(...splitCode(before.slice(0, at - ticks)), command);
    rest = rest.slice(at + command.text.length + ticks);
  }
  return [...parts, ...splitCode(rest)];
}
