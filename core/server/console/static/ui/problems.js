/** @file A problem of the API's list: its cause, what instar does next, and what a person can do. */

import { h } from '../lib/dom.js';
import { now, SECOND } from '../lib/time.js';
import { ago, callout, code, toneOf } from './parts.js';

/** A hint has its commands between backticks. */
const withCommands = (text) => text.split('`').map((part, i) => (i % 2 ? code(part) : part));

/** Everything but the message of a Risk, with at most maxLines of the program's output. */
export function riskDetails({ cause, since, next, next_at: nextAt, hint }, maxLines = Infinity) {
  return [
    cause && h('p', cause.message),
    cause?.logs && h('pre', cause.logs.slice(-maxLines).join('\n')),
    (since || next) && h('p.muted', since && ['Began ', ago(since), '. '], next && [`instar ${next}`, Date.parse(nextAt) > now() + SECOND && [' ', ago(nextAt)], '.']),
    hint && h('p.muted', withCommands(hint)),
  ];
}

export const riskCallout = (risk) => callout(toneOf(risk.severity) ?? 'info', risk.message, riskDetails(risk));
