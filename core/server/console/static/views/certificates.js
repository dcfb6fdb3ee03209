/** @file The certificates of routes: those that instar orders, and those in files. */

import { list, write } from '../lib/api.js';
import { h } from '../lib/dom.js';
import { NONE } from '../lib/format.js';
import { canOperate } from '../lib/session.js';
import { now } from '../lib/time.js';
import { changeButton } from '../ui/dialog.js';
import { serviceLink } from '../ui/objects.js';
import { ago, badge, card, code, heading } from '../ui/parts.js';
import { loadRisks, riskCallout } from '../ui/problems.js';
import { table } from '../ui/table.js';

/** @returns {import('../lib/page.js').View} */
export function certificatesView() {
  const load = () => Promise.all([list('certificates'), list('routes'), loadRisks('certificate')]);
  const render = ([ordered, routes, risks]) => [
    heading('Certificates', { about: 'What routes with TLS show to their clients.' }),
    risks.map(riskCallout),
    card('Renewed by instar', orderedTable(ordered.map((view) => ({ ...view.certificate, routes: view.routes })))),
    card('In files on the nodes', fileTable(routes.map(({ route }) => route), risks)),
  ];
  return { title: 'Certificates', kinds: ['route'], polls: true, load, render };
}

function stateBadge({ until, failure }) {
  if (!until) return failure ? badge('failed') : badge('ordering', 'info');
  if (Date.parse(until) < now()) return badge('expired', 'bad');
  return failure ? badge('renewal fails', 'warn') : badge('valid', 'good');
}

function renewButton({ host, routes }) {
  return routes && changeButton({
    label: 'Renew',
    title: `Renew the certificate for ${host}`,
    effect: 'instar orders a new one now. Authorities limit the number of orders for a host.',
    send: (options) => write('POST', `certificates/${encodeURIComponent(host)}/renew`, options),
  });
}

function orderedTable(rows) {
  return table({
    label: 'Ordered certificates',
    rows,
    key: (row) => row.host,
    none: ['No route has ', code('acme'), ' in its tls block.'],
    columns: [
      ['Host', (row) => h('b', row.host)],
      ['State', stateBadge],
      ['Routes', (row) => row.routes?.join(', ') ?? NONE],
      ['Issuer', (row) => row.issuer ?? NONE, 'wide'],
      ['Expires', (row) => ago(row.until)],
      ['Next order', (row) => ago(row.failure ? row.again : row.renew)],
      canOperate() && ['Action', renewButton, 'number'],
    ],
  });
}

function fileTable(routes, risks) {
  function warning({ name }) {
    const risk = risks.find(({ subject }) => subject === name);
    return risk && (risk.severity === 'critical' ? badge('expired', 'bad') : badge('expires soon', 'warn'));
  }
  return table({
    label: 'Certificate files',
    rows: routes.filter(({ spec: { tls }, removed }) => tls?.certificate && !tls.acme && !removed),
    none: 'No route uses a certificate file.',
    columns: [
      ['Route', (row) => [h('b', row.name), ' ', warning(row)]],
      ['Service', (row) => serviceLink(row.service)],
      ['Host', ({ spec }) => spec.host ?? spec.listen],
      ['File', ({ spec }) => code(spec.tls.certificate), 'wide'],
    ],
  });
}
