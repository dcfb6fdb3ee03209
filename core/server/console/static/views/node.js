/** @file One node: its problems, its machine, and the instances and the data that it has. */

import { get, list, optional } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { canAdminister, canOperate } from '../lib/session.js';
import { findConcerns } from '../model/attention.js';
import { byProtection } from '../model/data.js';
import { inContext, isSilent, nodeRole, nodeState } from '../model/states.js';
import { plannedButton } from '../ui/dialog.js';
import { instanceTable } from '../ui/objects.js';
import { ago, badge, card, facts, heading, link, padded } from '../ui/parts.js';
import { protectionTable } from '../ui/volumes.js';
import { concernList } from './concerns.js';
import { planRemoval } from './node-removal.js';
import { cpuMeter, diskMeters, drainButton, memoryMeter, targetLink } from './nodes.js';

/** @returns {import('../lib/page.js').View} */
export function nodeView(page, name) {
  const load = () => Promise.all([
    get(`cluster/nodes/${name}`), get('status'), list('instances', { node: name }), list('volumes'), optional(get('usage')),
  ]);

  function render([view, status, instances, volumes, usage]) {
    const concerns = findConcerns(status).filter(({ node }) => node === name);
    const isHere = ({ volume, copies = [] }) => [volume, ...copies].some(({ node }) => node === name);
    const rows = byProtection(volumes.filter(isHere), status.risks ?? []);
    return [
      heading(name, { parent: link('#/nodes', 'Nodes'), state: badge(nodeState(view)), actions: actions(view) }),
      concerns.length > 0 && card('Needs attention', concernList(concerns)),
      card('Instances', instanceTable(inContext(instances, status.services, [view]))),
      card('Volumes and copies', protectionTable(rows, 'The node has no volume and no copy.')),
      card('Machine', machineFacts(view, usage?.items.find(({ node }) => node === name))),
    ];
  }
  return { title: name, polls: true, load, render };
}

function actions(view) {
  return view.member?.state === 'active' && [
    canOperate() && drainButton(view),
    canAdminister() && isSilent(view) && plannedButton(`Remove ${view.name}`, () => planRemoval(view.name), 'danger'),
  ];
}

function machineFacts({ leader, member, node }, usage) {
  return padded(facts({
    Role: nodeRole({ leader, member }),
    Address: member?.address,
    Version: node?.version,
    Started: node && ago(node.started),
    Labels: Object.entries(node?.labels ?? {}).map((pair) => pair.join('=')).join(', '),
    Targets: node?.targets && h('div.row', node.targets.map(targetLink)),
    CPU: usage && cpuMeter(usage),
    Memory: usage && memoryMeter(usage),
    Disks: usage && diskMeters(usage),
  }));
}
