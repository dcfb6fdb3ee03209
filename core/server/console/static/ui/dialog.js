/** @file The dialog that confirms each change and asks for its reason, and the message after it. */

import { randomText } from '../lib/bytes.js';
import { h, redraw } from '../lib/dom.js';
import { SECOND } from '../lib/time.js';
import { form, input, submit, Task } from './form.js';
import { icon } from './icons.js';
import { button, callout, problem } from './parts.js';

const TOAST_TIME = 6 * SECOND;

/**
 * @typedef {object} Change
 * @property {string} label The verb on the button.
 * @property {string} title
 * @property {string} effect What will happen.
 * @property {import('../lib/dom.js').Content} [details] A plan, or more fields.
 * @property {boolean} [isResult] The change is made, and the dialog shows its warnings.
 * @property {'primary' | 'danger'} [kind]
 * @property {(options: import('../lib/api.js').Options, values: Data) => Promise<Data>} [send]
 * Gets the options for write(). Without it, the dialog only informs.
 * @property {() => Promise<Plan>} [next] Plans the following step, whose dialog opens after this one.
 */

/** @typedef {Omit<Change, 'label'> & {label?: string}} Plan */

/** @type {{change: Change, task: Task, requestID: string, closed: AbortController} | undefined} */
let current;
let outcome = { text: '', until: 0 };

/** Opens the dialog. All attempts from it have one request id, so the change happens at most once. @param {Change} change */
export function confirmChange(change) {
  const requestID = randomText();
  const closed = new AbortController();
  const task = new Task(async (/** @type {Object<string, string>} */ values) => {
    if (!change.send) return;
    const { note, receipt, warnings } = await change.send({ requestID, reason: values.reason, signal: closed.signal }, values);
    outcome = { text: note ?? (receipt?.seq ? `Done, as record ${receipt.seq} of the audit log.` : 'Accepted.'), until: Date.now() + TOAST_TIME };
    const isOpen = !closed.signal.aborted;
    if (isOpen) closeDialog();
    if (isOpen && change.next) await confirmPlan(change.title, change.next, change.kind);
    else if (warnings) confirmChange({ label: change.label, title: change.title, effect: outcome.text, isResult: true, details: warnings.map((text) => callout('warn', text)) });
  });
  current = { change, task, requestID, closed };
}

/** A button that opens the dialog. @param {Change} change */
export const changeButton = (change) => button(change.label, () => confirmChange(change), change.kind);

/**
 * Reads the plan of a change, and shows it in the dialog. Without a plan, nothing can be confirmed.
 * @param {string} label
 * @param {() => Promise<Plan>} plan
 * @param {Change['kind']} [kind]
 */
async function confirmPlan(label, plan, kind) {
  confirmChange({ label, title: label, effect: 'Reading the plan…' });
  redraw();
  const waiting = current;
  const refusal = (error) => ({ title: label, effect: 'This is not possible now.', details: problem(error) });
  const change = await plan().catch(refusal);
  if (waiting) Object.assign(waiting.change, { kind }, change);
}

/**
 * A button that opens the dialog with a plan.
 * @param {string} label
 * @param {() => Promise<Plan>} plan
 * @param {Change['kind']} [kind] Of the button in the dialog.
 * @param {Change['kind']} [ownKind]
 */
export const plannedButton = (label, plan, kind, ownKind) => button(label, () => confirmPlan(label, plan, kind), ownKind);

/** Closes the dialog, and stops repeating its request. */
function closeDialog() {
  current?.closed.abort();
  current = undefined;
  document.querySelector('dialog')?.close(); // returns the focus to the button
}

/** Closes the dialog, unless it shows the warnings of a result: a change may lead to another page. */
export function closeQuestion() {
  if (!current?.change.isResult) closeDialog();
}

/** The open dialog, if there is one. */
export function dialog() {
  if (!current) return undefined;
  const { change, task, requestID } = current;
  const dismiss = change.isResult ? 'Close' : 'Cancel';
  const rendered = (element) => element.open || element.showModal();
  return h('dialog', { key: requestID, 'aria-labelledby': 'dialog-title', rendered, oncancel: closeDialog },
    form('stack', task.run,
      h('h2', { id: 'dialog-title' }, change.title),
      h('p.muted', change.effect),
      change.details,
      change.send && input('Reason, for the audit log', 'reason', { maxlength: 300 }),
      problem(task.error),
      h('div.row.end', button(task.isRunning ? 'Stop waiting' : dismiss, closeDialog),
        change.send && submit(change.label, task, change.kind))));
}

/** The outcome of the latest change, for some seconds. */
export const toast = () => h('div.toast', { role: 'status' }, Date.now() < outcome.until && h('p', icon('good'), outcome.text));
