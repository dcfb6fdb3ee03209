/** @file The rollouts of all services. */

import { list } from '../lib/api.js';
import { isDone, rolloutID } from '../model/rollout.js';
import { filterBox, filtered } from '../ui/form.js';
import { newestRollouts, rolloutTable } from '../ui/objects.js';
import { card, heading } from '../ui/parts.js';

/** @returns {import('../lib/page.js').View} */
export function rolloutsView(page) {
  function render(all) {
    const rollouts = filtered(page, all, (rollout) => [rolloutID(rollout), rollout.phase, rollout.author, rollout.reason].join(' '));
    return [
      heading('Rollouts', { about: 'Each rollout takes a service from one revision to another.', actions: filterBox(page, 'Filter rollouts') }),
      card('In progress', rolloutTable('Rollouts in progress', rollouts.filter((rollout) => !isDone(rollout)), 'No rollout is in progress.')),
      card('Finished', rolloutTable('Finished rollouts', rollouts.filter(isDone))),
    ];
  }
  return { title: 'Rollouts', kinds: ['rollout'], load: async () => newestRollouts(await list('rollouts')), render };
}
