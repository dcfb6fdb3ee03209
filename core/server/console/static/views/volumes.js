/** @file All volumes of the cluster, the least protected first. */

import { list } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { count } from '../lib/format.js';
import { canReadAll } from '../lib/session.js';
import { byProtection, volumeID } from '../model/data.js';
import { filterBox, filtered } from '../ui/form.js';
import { card, heading } from '../ui/parts.js';
import { loadRisks, riskCallout } from '../ui/problems.js';
import { protectionTable } from '../ui/volumes.js';

/** @returns {import('../lib/page.js').View} */
export function volumesView(page) {
  const load = () => Promise.all([list('volumes'), loadRisks('backup_', 'drill_', 'no_backup')]);

  function render([volumes, risks]) {
    const textOf = (row) => `${volumeID(row)} ${row.volume.node} ${row.protection.label}`;
    const rows = filtered(page, byProtection(volumes, risks), textOf);
    const none = volumes.length > 0 ? 'No volume matches the filter.' : 'No service has a volume.';
    return [
      heading('Volumes', {
        about: 'The least protected come first. An unprotected one has no current copy and no backup.',
        actions: canReadAll() && h('a.button', { href: '#/backups' }, 'Backups and drills'),
      }),
      risks.map(riskCallout),
      card(count(rows.length, 'volume'), protectionTable(rows, none), filterBox(page, 'Filter volumes')),
    ];
  }
  return { title: 'Volumes', polls: true, load, render };
}
