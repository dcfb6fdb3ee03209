/** @file How requests reach a service, and which services it calls. */

import { get, optional } from '../../lib/api.js';
import { h } from '../../lib/dom.js';
import { canRead } from '../../lib/session.js';
import { isSilent } from '../../model/states.js';
import { serviceBadge, serviceLink, serviceLinks } from '../../ui/objects.js';
import { card, facts, padded } from '../../ui/parts.js';
import { trafficBar } from '../../ui/revisions.js';

const splitAddress = (address = '') => address.match(/^(.*):(\d+)$/)?.slice(1) ?? [];

/** Returns the URL of a RouteView, if a browser can open it. A route for any host is at a node that carries it. */
function urlOf({ route: { spec }, statuses }, nodes) {
  const [ip, port] = splitAddress(spec.listen);
  if (spec.protocol !== 'http' || spec.link || !port || spec.host?.includes('*')) return undefined;
  const statusOn = ({ name }) => statuses?.find(({ node }) => node === name);
  const carriers = nodes.filter((node) => !isSilent(node) && statusOn(node));
  const carrier = carriers.find((node) => !statusOn(node).failure) ?? carriers[0];
  if (!carrier && !spec.host) return undefined;
  const anyHost = splitAddress(carrier?.member?.address)[0] || location.hostname;
  const host = spec.host || (['', '0.0.0.0', '[::]'].includes(ip) ? anyHost : ip);
  return URL.parse(`${spec.tls ? 'https' : 'http'}://${host}:${port}${spec.path ?? ''}`)?.href;
}

/** Returns why the shares of a RouteView would mislead. */
function whyUnserved({ service, healthy }, { route, statuses }) {
  if (statuses?.length > 0 && statuses.every(({ failure }) => failure)) return 'It is not in effect on any node.';
  if (route.maintenance) return 'It answers with the maintenance page.';
  return healthy === 0 && service.count > 0 && 'No healthy instance of the active revision answers requests.';
}

export function trafficCard(view, routes, nodes = []) {
  function item(routeView) {
    const [href, why] = [urlOf(routeView, nodes), whyUnserved(view, routeView)];
    return h('div',
      why ? h('p', h('b', `Route ${routeView.route.name}. `), why) : trafficBar(routeView.route),
      href && h('p', h('a', { href, target: '_blank', rel: 'noreferrer' }, href)));
  }
  return routes.length > 0 && card('Traffic', padded(routes.map(item)));
}

/** Reads the ServiceView of each service that some revisions call, into a Map by name. */
export async function loadCallees(revisions) {
  const names = new Set(revisions.flatMap(({ spec }) => spec.calls ?? []).map((call) => call.service));
  const views = await Promise.all([...names].filter(canRead).map((name) => optional(get(`services/${name}`))));
  return new Map(views.filter(Boolean).map((view) => [view.service.name, view]));
}

export function callsCard(routes, callees, calls = []) {
  const callers = [...new Set(routes.flatMap(({ route }) => route.spec.link?.callers ?? []))];
  const callee = ({ service }) =>
    h('p', serviceLink(service), ' ', callees.has(service) && serviceBadge(callees.get(service)));
  return calls.length + callers.length > 0 && card('Other services', padded(facts({
    Calls: calls.length > 0 && calls.map(callee),
    'Is called by': callers.length > 0 && serviceLinks(callers),
  })));
}
