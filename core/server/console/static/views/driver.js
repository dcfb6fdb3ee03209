/** @file The page of one driver, from what the driver says about itself. */

import { Problem } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE } from '../lib/format.js';
import { badge, card, code, facts, heading, link, padded } from '../ui/parts.js';
import { table } from '../ui/table.js';
import { loadDrivers } from './drivers.js';

/** @returns {import('../lib/page.js').View} */
export function driverView(page, kind, name) {
  async function load() {
    const driver = (await loadDrivers()).find(({ id }) => id === `${kind}/${name}`);
    if (!driver) throw new Problem(404, `No node has a ${kind} driver named "${name}".`, 'The view Drivers lists the installed ones.');
    return driver;
  }
  return { title: `Driver ${name}`, kinds: ['driver', 'node'], load, render };
}

const render = (driver) => [
  heading(driver.name, { parent: link('#/drivers', 'Drivers'), state: badge(driver.kind), about: driver.doc }),
  h('div.card.padded', facts({ Version: driver.versions, Scope: driver.scope, Capabilities: driver.capabilities?.join(', ') })),
  card('Targets', table({
    label: 'Targets',
    rows: driver.targets,
    columns: [
      ['Node', (row) => row.node],
      ['Target', (row) => row.name],
      ['State', (row) => [badge(row.healthy ? 'healthy' : 'unhealthy'), ' ', row.reason], 'wide'],
    ],
  })),
  attributeCard('Attributes in a service', driver.workload),
  attributeCard('Attributes of a target', driver.target),
  driver.guide && card('Guide', padded(h('pre', driver.guide))),
];

/** Writes a type as in HCL: list(string) for ["list", "string"]. */
function typeName(type) {
  if (Array.isArray(type)) return `${type[0]}(${typeName(type[1])})`;
  return typeof type === 'string' ? type : Object.keys(type ?? {}).join(', ');
}

function attributeCard(label, rows) {
  return rows?.length > 0 && card(label, table({
    label,
    rows,
    columns: [
      ['Name', (row) => h('b', code(row.name))],
      ['Type', (row) => code(typeName(row.type))],
      ['Default', (row) => (row.required ? badge('required', 'info') : code(JSON.stringify(row.default) ?? NONE))],
      ['Description', (row) => row.doc, 'wide'],
    ],
  }));
}
