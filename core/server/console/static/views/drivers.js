/** @file The drivers that the nodes have. */

import { list } from '../lib/api.js';
import { badge, card, heading, link, muted } from '../ui/parts.js';
import { table } from '../ui/table.js';

/** Returns each driver once, by "kind/name", with its versions and its targets on all nodes. */
export async function loadDrivers() {
  const groups = Map.groupBy(await list('drivers'), ({ driver }) => `${driver.kind}/${driver.name}`);
  return Array.from(groups, ([id, views]) => {
    const targets = new Map(views.flatMap((view) => view.targets ?? []).map(({ node, target }) => [`${node}/${target.name}`, { node, ...target }]));
    const versions = new Set(views.map(({ driver }) => driver.version));
    return { ...views[0].driver, id, versions: [...versions].join(', '), targets: [...targets.values()] };
  });
}

/** @returns {import('../lib/page.js').View} */
export function driversView() {
  return { title: 'Drivers', kinds: ['driver', 'node'], load: loadDrivers, render };
}

function health({ targets }) {
  if (targets.length === 0) return muted('none');
  const healthy = targets.filter((target) => target.healthy).length;
  return badge(`${healthy} of ${targets.length} healthy`, healthy === targets.length ? 'good' : 'bad');
}

const render = (rows) => [
  heading('Drivers', { about: 'Drivers run instances, route traffic and store metrics.' }),
  card('Installed', table({
    label: 'Drivers',
    rows,
    columns: [
      ['Driver', (row) => link(`#/drivers/${row.id}`, row.name)],
      ['Kind', (row) => row.kind],
      ['Description', (row) => row.doc?.split(/(?<=\.)\s/)[0], 'wide'],
      ['Version', (row) => row.versions],
      ['Targets', health],
    ],
  })),
];
