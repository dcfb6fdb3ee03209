/** @file The vulnerabilities of what runs, and what is not known about it. */

import { get } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE } from '../lib/format.js';
import { canDeploy } from '../lib/session.js';
import { filterBox, filtered } from '../ui/form.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, callout, card, code, figures, heading } from '../ui/parts.js';
import { table } from '../ui/table.js';
import { planButton } from './patches.js';

const KINDS = ['service', 'bill', 'assessment', 'advisory_source', 'matching', 'triage', 'patch_deadlines'];

const owner = ({ service, node }) => (service ? serviceLink(service) : `node ${node}`);

/** @returns {import('../lib/page.js').View} */
export function vulnerabilitiesView(page) {
  const { service } = page.query;
  const title = service ? `Vulnerabilities of ${service}` : 'Vulnerabilities';
  const { load, render } = vulnerabilitiesTab(page, service);
  const about = 'Advisories that match the packages of running services and nodes.';
  return { title, kinds: KINDS, load, render: (data) => [heading(title, { about }), render(data)] };
}

/** The findings of one service, or without one of the cluster. */
export function vulnerabilitiesTab(page, service) {
  async function load() {
    const { counts, sources, artifacts, vulnerabilities } = await get('vulnerabilities', { service });
    return {
      counts,
      sources,
      findings: (vulnerabilities ?? []).flatMap((vulnerability) => vulnerability.services.map((affected) => ({ ...affected, vulnerability }))),
      unknown: (artifacts ?? []).filter((artifact) => artifact.unknown?.length > 0),
    };
  }

  const textOf = ({ vulnerability: { id, aliases, severity }, ...row }) => [id, aliases, severity, row.service, row.node, row.package].join(' ');
  const render = ({ counts, sources, findings, unknown }) => [
    sources?.map(({ name, failure }) => failure &&
      callout('warn', `The advisories ${name} cannot be updated.`, h('p', failure))),
    !sources?.length && callout('warn', 'There are no advisories, so nothing can be found.', h('p', 'Import some with ', code('instar advisories import'), '.')),
    unknown.length > 0 && findings.length === 0 && sources?.length > 0 &&
      callout('warn', 'It is not known whether there are vulnerabilities: not all could be compared.'),
    (findings.length > 0 || unknown.length === 0) && figures(['Critical', counts.severities.critical], ['High', counts.severities.high], ['Exploited', counts.exploited], ['Overdue', counts.overdue]),
    card('Findings', findingTable(filtered(page, findings, textOf)), [
      filterBox(page, 'Filter findings'),
      service && findings.length > 0 && canDeploy(service) &&
        planButton('Plan a patch', service, { services: [service] }),
    ]),
    unknown.length > 0 && card('Not fully assessed', table({
      label: 'Artifacts that are not fully assessed',
      rows: unknown,
      columns: [['Where', owner], ['Reason', (row) => row.unknown.join('; '), 'wide']],
    })),
  ];
  return { load, render };
}

function findingTable(rows) {
  return table({
    label: 'Findings',
    none: 'None was found.',
    rows,
    columns: [
      ['Vulnerability', ({ vulnerability }) => h('b', vulnerability.id)],
      ['Severity', ({ vulnerability }) => [badge(vulnerability.severity), ' ', vulnerability.exploited && badge('exploited', 'bad')]],
      ['Where', owner],
      ['Package', (row) => code(`${row.package} ${row.version}`), 'wide'],
      ['Fixed in', (row) => row.fixed?.join(', ') || NONE],
      ['Status', (row) => badge(row.status)],
      ['Due', (row) => ago(row.due), 'number'],
    ],
  });
}
