/** @file The services with automatic scaling. */

import { list, objects } from '../lib/api.js';
import { NONE } from '../lib/format.js';
import { ago, card, code, heading, link } from '../ui/parts.js';
import { table } from '../ui/table.js';
import { scalingBadge } from './scaling.js';

/** @returns {import('../lib/page.js').View} */
export function scalingsView() {
  const load = () => Promise.all([list('scalings'), objects('scale_decision')]);
  return { title: 'Scaling', kinds: ['service', 'scaling', 'scale_decision'], load, render };
}

const render = ([rows, decisions]) => [
  heading('Scaling', { about: 'Services whose number of instances follows their load.' }),
  card('Services', table({
    label: 'Services',
    rows,
    key: (row) => row.service,
    none: ['No service scales automatically. A ', code('scale'), ' block in a service adds that.'],
    columns: [
      ['Service', (row) => link(`#/scaling/${row.service}`, row.service)],
      ['Mode', scalingBadge],
      ['Instances', (row) => row.count, 'number'],
      ['Range', (row) => `${row.min} to ${row.max}`],
      ['Latest decision', (row) => decisions.get(row.service)?.text ?? NONE, 'wide'],
      ['When', (row) => ago(decisions.get(row.service)?.at), 'number'],
    ],
  })),
];
