/** @file The states of services, instances and nodes in a word. All views use these, so that they agree. */

/** Returns the state of a ServiceView in one word. */
export function serviceState({ service, healthy, membership }) {
  if (service.deleting) return 'deleting';
  if (service.count === 0) return 'idle';
  if (!service.active) return 'not serving';
  if (healthy === 0) return 'down';
  return healthy < service.count || membership?.ready === false ? 'degraded' : 'healthy';
}

/** Returns the state of an InstanceView in one word. It should have passed inContext. */
export function instanceState({ instance, status, isUnheard = false, isWarm = false }) {
  if (instance.run) return 'task';
  if (['failed', 'lost', 'gone'].includes(status?.phase)) return status.phase;
  if (isUnheard) return 'unknown';
  if (instance.desired !== 'run') return instance.desired === 'drain' ? 'draining' : 'stopping';
  if (status?.healthy) return isWarm ? 'warm' : 'healthy';
  return status?.verified ? 'unhealthy' : 'starting';
}

/** Returns the state of a NodeView in a word or two. */
export function nodeState({ member, node, status }) {
  if (member && member.state !== 'active') return member.state;
  if (status?.planned) return 'shut down';
  const state = status?.state ?? 'ready';
  if (state === 'ready' && node?.shutdown) return 'shutting down';
  return state === 'ready' && member?.drain ? 'draining' : state;
}

/**
 * Reports whether a NodeView does not answer.
 * @param {Data} node
 */
export const isSilent = (node) => ['unreachable', 'down', 'shut down'].includes(nodeState(node));

/**
 * Adds to each InstanceView what its own status cannot say: that it only waits for a rollback, or that this status is
 * the last word of a silent node.
 * @param {Data[]} instances
 * @param {Data[]} services ServiceViews.
 * @param {Data[]} nodes NodeViews.
 */
export function inContext(instances, services, nodes) {
  const silent = new Set(nodes.filter(isSilent).map(({ name }) => name));
  const warm = new Map(services.map(({ service: { name, previous, active } }) => [name, previous !== active && previous]));
  return instances.map((view) => {
    const { node, service, revision } = view.instance;
    return { ...view, isUnheard: silent.has(node), isWarm: revision > 0 && warm.get(service) === revision };
  });
}

/**
 * @param {{leader?: boolean, member?: {name?: string, role: string, pool?: string, host?: string}}} node A NodeView.
 * @returns {string | undefined}
 */
export function nodeRole({ leader, member }) {
  if (leader) return 'leader';
  if (!member?.pool) return member?.role;
  // At a provider that names no zone, a machine counts as its own host.
  return member.host === member.name ? `pool ${member.pool}` : `pool ${member.pool}, on ${member.host}`;
}
