/** @file A problem of the API's list: its cause, what instar does next, and what a person can do. */

import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { now, SECOND } from '../lib/time.js';
import { ago, callout, toneOf, withCommands } from './parts.js';

/** Reads the problems whose codes begin with one of some texts. */
export async function loadRisks(...beginnings) {
  return (await get('problems')).items.filter((risk) => beginnings.some((text) => risk.code?.startsWith(text)));
}

/** The first line often has the error, and the last ones a stack trace. */
const shorten = (lines, most) => (lines.length > most + 1 ? [lines[0], '…', ...lines.slice(1 - most)] : lines);

/** Everything but the message of a Risk, with at most maxLines of the program's output. */
export function riskDetails({ cause, since, next, next_at: nextAt, hint, remedies }, maxLines = Infinity) {
  return [
    cause && h('p', cause.message),
    cause?.logs && h('pre', shorten(cause.logs, maxLines).join('\n')),
    (since || next) && h('p.muted', since && ['Began ', ago(since), '. '], next && [`instar ${next}`, Date.parse(nextAt) > now() + SECOND && [' ', ago(nextAt)], '.']),
    hint && h('p.muted', withCommands({ hint, remedies })),
  ];
}

/** A Risk with the button for its next step. */
export const riskCalloutWith = (risk, action) =>
  callout(toneOf(risk.severity) ?? 'info', risk.message, riskDetails(risk), action);

export const riskCallout = (risk) => riskCalloutWith(risk);
