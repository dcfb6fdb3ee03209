/** @file The API's hints name commands of the client. This finds the view that shows or does the same. */

/**
 * A command without "instar", the words that replace it in a sentence, and the view. Each * is a name, and $1 the first.
 * @type {[string, string, string][]}
 */
const VIEWS = [
  ['status', 'the overview', ''],
  ['(?:status|service show|wait|top -service) *', 'the page of $1', 'services/$1'],
  ['top', 'the overview', ''],
  ['logs *', 'the logs of $1', 'services/$1/logs'],
  ['service restart *', 'a restart of $1', 'services/$1'],
  ['service maintenance * off', 'end the maintenance of $1', 'services/$1'],
  ['rollback *', 'roll back $1', 'services/$1'],
  ['instance replace *', 'the page of $1', 'instances/$1'],
  ['rollout (?:show|watch) */*', 'the rollout $1/$2', 'rollouts/$1/$2'],
  ['rollout (?:show|watch) *', 'the rollouts of $1', 'rollouts?q=$1'],
  ['scale explain *', 'the scaling of $1', 'scaling/$1'],
  ['task logs * *', 'the last lines of $2', 'services/$1/tasks'],
  ['task (run|resume) * *', '$1 $3', 'services/$2/tasks'],
  ['volume show */*', 'the page of $1/$2', 'services/$1/data'],
  ['volume failover *', 'fail over $1', 'services/$1/data'],
  ['volume verify *', 'verify the copies of $1', 'services/$1/data'],
  ['volume accept-loss *', 'accept the loss', 'services/$1/data'],
  ['volume restore * *', 'a restore of $2', 'services/$1/data'],
  ['volume snapshot list', 'the list of snapshots', 'snapshots'],
  ['volume snapshot *', 'take a snapshot of $1', 'services/$1/data'],
  ['backup restore *', 'restore $1 from a backup', 'services/$1/data'],
  ['backup create', 'back up now', 'backups'],
  ['backup (check|resume)', '$1 the backups', 'backups'],
  ['backup drill', 'run a drill', 'backups'],
  ['backup (?:list|status)', 'the page of the backups', 'backups'],
  ['snapshot schedule list', 'the list of schedules', 'snapshots'],
  ['cluster (?:status|check)', 'the page of the nodes', 'nodes'],
  ['cluster remove *', 'remove $1', 'nodes/$1'],
  ['node show *', 'the page of $1', 'nodes/$1'],
  ['node drain *', 'drain $1', 'nodes/$1'],
  ['node drain -undo *', 'end the drain of $1', 'nodes/$1'],
  ['certificate renew *', 'renew the certificate', 'certificates'],
  ['source show *', 'the source $1', 'sources'],
  ['patch show *', 'the patch $1', 'patches'],
  ['policy (?:show|violations -policy) *', 'the policy $1', 'policies'],
  ['vulnerabilities', 'the list of vulnerabilities', 'vulnerabilities'],
];

/** Names have no capitals, so a placeholder such as NAME makes no link. */
const patterns = VIEWS.map(([command, label, view]) =>
  ({ pattern: new RegExp(`^instar ${command.replaceAll('*', '([a-z0-9][a-z0-9.-]*)')}$`), label, view }));

/** A command stands between backticks, or ends a clause. */
const COMMAND = /(`[^`]*`|\binstar [a-z](?:[\w /-]|\.(?=\w))*)/;

/**
 * Splits a text into plain parts, code, and commands for which the console has a view.
 * @param {string} text
 * @returns {{text: string, isCode?: boolean, label?: string, href?: string}[]}
 */
export function splitCommands(text) {
  return text.split(COMMAND).map((part, i) => {
    if (i % 2 === 0) return { text: part };

    const command = part.replaceAll('`', '');
    const found = patterns.find(({ pattern }) => pattern.test(command));
    if (!found) return { text: command, isCode: command !== part };

    const { pattern, label, view } = found;
    return { text: command, label: command.replace(pattern, label), href: `#/${command.replace(pattern, view)}` };
  });
}
