/** @file The policies in force, with their violations, exceptions and refusals. */

import { list } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, card, code, empty, facts, figures, heading, muted, padded } from '../ui/parts.js';
import { table } from '../ui/table.js';

/** @returns {import('../lib/page.js').View} */
export function policiesView() {
  return { title: 'Policies', kinds: ['policy', 'policy_violation', 'policy_exception', 'policy_refusal'], load: () => list('policies'), render };
}

function render(views) {
  const total = (name) => views.reduce((sum, view) => sum + (view[name]?.length ?? 0), 0);
  return [
    heading('Policies', { about: 'Rules for every change, and for the services that run.' }),
    figures(['In force', views.length], ['Violations', total('violations')], ['Exceptions', total('exceptions')]),
    views.length === 0 && h('div.card', empty('No policies yet. Declare them with ', code('instar policy apply'), '.')),
    views.map(policyCard),
  ];
}

function policyCard({ policy, violations = [], exceptions = [], refusals = [] }) {
  const { level, message, applies, require, rule: { name: rule, ...settings } = {} } = policy.spec;
  const rows = [
    ...violations.map((one) => ({ ...one, state: one.exception ? badge('excepted') : badge('violation', 'warn'), time: one.since })),
    ...exceptions.map((one) => ({ ...one, state: badge('exception'), message: [`${one.by}: ${one.reason} · ends `, ago(one.until)], time: one.since })),
    ...refusals.map((one) => ({ ...one, state: badge('refused', 'bad'), time: one.at })),
  ];
  const definition = facts({
    Rule: rule && code([rule, ...Object.entries(settings).map(([name, value]) => `${name} = ${JSON.stringify(value)}`)].join(', ')),
    'Applies to': applies && code(applies),
    Requires: require && code(require),
    Message: message,
  });
  const cases = rows.length > 0 && table({
    label: `Cases of ${policy.name}`,
    rows,
    columns: [
      ['Service', (row) => row.service && serviceLink(row.service)],
      ['Case', (row) => row.state],
      ['Details', (row) => row.message, 'wide'],
      ['Since', (row) => ago(row.time), 'number'],
    ],
  });
  return card([policy.name, ' ', badge(level)], [padded(definition), cases], muted(`version ${policy.version}, declared `, ago(policy.declared)));
}
