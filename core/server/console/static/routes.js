/** @file The address of each view. */

import { card, empty, heading, link } from './ui/parts.js';
import { auditView } from './views/audit.js';
import { backupsView } from './views/backups.js';
import { certificatesView } from './views/certificates.js';
import { driverView } from './views/driver.js';
import { driversView } from './views/drivers.js';
import { ensembleView } from './views/ensemble.js';
import { environmentsView } from './views/environments.js';
import { eventsView } from './views/events.js';
import { instancesView } from './views/instances.js';
import { logsView } from './views/logs.js';
import { nodeView } from './views/node.js';
import { nodesView } from './views/nodes.js';
import { overviewView } from './views/overview.js';
import { patchesView } from './views/patches.js';
import { policiesView } from './views/policies.js';
import { recordView } from './views/record.js';
import { reportsView } from './views/reports.js';
import { rolloutView } from './views/rollout.js';
import { rolloutsView } from './views/rollouts.js';
import { scalingView } from './views/scaling.js';
import { scalingsView } from './views/scalings.js';
import { serviceView } from './views/service.js';
import { snapshotsView } from './views/snapshots.js';
import { sourcesView } from './views/sources.js';
import { timeMachineView } from './views/time-machine.js';
import { volumesView } from './views/volumes.js';
import { vulnerabilitiesView } from './views/vulnerabilities.js';

/** A view gets its page, and the parts of the address that stand for each "*". */
const routes = new Map([
  ['', overviewView],
  ['services/*', serviceView],
  ['services/*/*', serviceView],
  ['ensembles/*', ensembleView],
  ['environments', environmentsView],
  ['rollouts', rolloutsView],
  ['rollouts/*/*', rolloutView],
  ['scaling', scalingsView],
  ['scaling/*', scalingView],
  ['instances', instancesView],
  ['instances/*', logsView],
  ['sources', sourcesView],
  ['events', eventsView],
  ['time', timeMachineView],
  ['audit', auditView],
  ['audit/*', recordView],
  ['policies', policiesView],
  ['vulnerabilities', vulnerabilitiesView],
  ['patches', patchesView],
  ['reports', reportsView],
  ['nodes', nodesView],
  ['nodes/*', nodeView],
  ['volumes', volumesView],
  ['certificates', certificatesView],
  ['backups', backupsView],
  ['snapshots', snapshotsView],
  ['drivers', driversView],
  ['drivers/*/*', driverView],
]);

/** Names in an address become parts of paths of the API, so they have no characters with a meaning there. */
const NAME = /^\w[\w.-]*$/;

/**
 * Creates the view for the address of a page.
 * @param {import('./lib/page.js').Page} page
 * @returns {import('./lib/page.js').View}
 */
export function viewAt(page) {
  const [section = '', ...names] = page.path;
  const view = routes.get(section + '/*'.repeat(names.length));
  if (view && names.every((name) => NAME.test(name))) return view(page, ...names);
  return {
    title: 'Not found',
    render: () => [heading('Not found'), card('Unknown address', empty('The console has no such view. ', link('#/', 'Go to the overview')))],
  };
}
