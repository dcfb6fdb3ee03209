/** @file The environments: services that switch together, and copies of them. */

import { list } from '../lib/api.js';
import { NONE } from '../lib/format.js';
import { canDeploy } from '../lib/session.js';
import { rolloutBadge, rolloutLink, serviceBadge, serviceLink } from '../ui/objects.js';
import { ago, card, code, empty, facts, heading, muted, padded } from '../ui/parts.js';
import { loadRisks, riskCallout } from '../ui/problems.js';
import { revision } from '../ui/revisions.js';
import { table } from '../ui/table.js';
import { environmentRollbackButton } from './rollback.js';

/** @returns {import('../lib/page.js').View} */
export function environmentsView() {
  const load = () => Promise.all([list('environments'), list('services'), loadRisks('environment_')]);
  const render = ([views, services, risks]) => [
    heading('Environments', { about: 'The services of an environment switch together, and roll back together.' }),
    risks.map(riskCallout),
    views.map(({ environment }) => environmentCard(environment, services)),
    views.length === 0 && card('No environments', empty('Declare one with an ', code('environment'), ' block.')),
  ];
  return { title: 'Environments', load, render };
}

const newestRollout = ({ rollout: view }) =>
  (view ? [rolloutLink(view.rollout), ' ', rolloutBadge(view.rollout)] : NONE);

function environmentCard(environment, all) {
  const { name, services, own = [], shared, until, copy_of: original, preview_host: preview } = environment;
  const about = { 'Copy of': original, Ends: until && ago(until), Shares: shared?.join(', '), 'Preview host': preview };
  return card(name, [
    Object.values(about).some(Boolean) && padded(facts(about)),
    table({
      label: `Services of ${name}`,
      rows: all.filter(({ service }) => services.includes(service.name) || own.includes(service.name)),
      columns: [
        ['Service', ({ service }) => serviceLink(service.name)],
        ['State', serviceBadge],
        ['Revision', ({ service }) => revision(service.active)],
        ['Newest rollout', newestRollout, 'wide'],
        ['Healthy', ({ service, healthy }) => [healthy, muted(` / ${service.count}`)], 'number'],
      ],
    }),
  ], services.every(canDeploy) && environmentRollbackButton(environment));
}
