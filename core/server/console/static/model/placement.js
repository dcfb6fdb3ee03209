/** @file What each service has on each node, and which services call each other. */

import { inContext, instanceState } from './states.js';

/**
 * @typedef {object} Place What one service has on one node.
 * @property {{revision: number, state: string, count: number}[]} instances
 * @property {Data[]} volumes VolumeViews.
 * @property {Data} [copy] A VolumeReplicaView.
 */

/**
 * @typedef {object} Row
 * @property {string} name
 * @property {string} family The name of its ensemble, or else its own.
 * @property {Data} view The ServiceView.
 * @property {Data[]} routes
 * @property {string[]} callers The families that call it, of those that the user may see.
 * @property {Map<string, Place>} places By node.
 */

/**
 * Counts InstanceViews by revision and state.
 * @param {Data[]} views
 */
function countAlike(views) {
  const groups = Map.groupBy(views, (view) => `${view.instance.revision} ${instanceState(view)}`);
  return [...groups.values()]
    .map((all) => ({ revision: all[0].instance.revision, state: instanceState(all[0]), count: all.length }))
    .sort((a, b) => a.revision - b.revision || a.state.localeCompare(b.state));
}

/**
 * Joins the lists of the API into one row for each service.
 * @param {Data} status
 * @param {Data[]} nodes
 * @param {{instances: Data[], volumes: Data[], routes: Data[]}} lists
 * @returns {Row[]}
 */
export function placeServices({ services }, nodes, { instances, volumes, routes }) {
  const families = new Map(services.map(({ service, membership }) => [service.name, membership?.ensemble ?? service.name]));
  const existing = inContext(instances, services, nodes).filter((view) => view.status?.phase !== 'gone');
  const instancesAt = Map.groupBy(existing, ({ instance }) => `${instance.service}/${instance.node}`);
  const volumesOf = Map.groupBy(volumes.filter((view) => view.declared), ({ volume }) => volume.service);
  const inEffect = routes.map((view) => view.route).filter((route) => !route.removed);
  const routesOf = Map.groupBy(inEffect, ({ service }) => families.get(service) ?? service);

  return services.map((view) => {
    const { name } = view.service;
    const family = families.get(name);
    const own = volumesOf.get(name) ?? [];
    const placeOn = (node) => ({
      instances: countAlike(instancesAt.get(`${name}/${node}`) ?? []),
      volumes: own.filter(({ volume }) => volume.node === node),
      copy: own.flatMap(({ copies = [] }) => copies).find((copy) => copy.node === node),
    });

    const reaching = routesOf.get(family) ?? [];
    const callers = reaching.flatMap(({ spec }) => spec.link?.callers ?? []).map((caller) => families.get(caller));
    return {
      name,
      family,
      view,
      routes: reaching,
      callers: [...new Set(callers)].filter((caller) => caller && caller !== family),
      places: new Map(nodes.map((node) => [node.name, placeOn(node.name)])),
    };
  });
}

/**
 * Returns the other families that depend on some, directly or through others, each with the affected ones that it calls.
 * @param {Set<string>} families
 * @param {Row[]} rows
 * @returns {Map<string, string[]>}
 */
export function callersOfAll(families, rows) {
  const callersOf = new Map(rows.map(({ family, callers }) => [family, callers]));
  const found = new Map();

  // A Set also visits what is added during the loop, so this reaches the callers of callers.
  const affected = new Set(families);
  for (const callee of affected) {
    for (const caller of (callersOf.get(callee) ?? []).filter((name) => !families.has(name))) {
      found.set(caller, [...(found.get(caller) ?? []), callee]);
      affected.add(caller);
    }
  }
  return found;
}
