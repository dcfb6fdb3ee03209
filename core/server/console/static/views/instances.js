/** @file All instances of the cluster. */

import { list } from '../lib/api.js';
import { count } from '../lib/format.js';
import { inContext, instanceState } from '../model/states.js';
import { filterBox, filtered } from '../ui/form.js';
import { instanceTable } from '../ui/objects.js';
import { card, heading } from '../ui/parts.js';

/** @returns {import('../lib/page.js').View} */
export function instancesView(page) {
  const { node } = page.query;
  const title = node ? `Instances on ${node}` : 'Instances';

  function render(all) {
    const rows = filtered(page, all, (view) => `${view.instance.id} ${view.instance.node} ${instanceState(view)}`);
    return [
      heading(title, { about: 'Open an instance to follow its logs.' }),
      card(count(rows.length, 'instance'), instanceTable(rows), filterBox(page, 'Filter instances')),
    ];
  }
  const load = async () => inContext(...await Promise.all([list('instances', { node }), list('services'), list('cluster/nodes')]));
  return { title, kinds: ['instance', 'instance_status', 'service', 'node_status'], load, render };
}
