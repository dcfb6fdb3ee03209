package planning

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// machine is a machine of a pool that has joined, with the instances on it.
type machine struct {
	core.Member
	instance core.Instance
	guests   []core.Instance
	reserved core.Resources
}

// machinesOf returns the machines of a pool that are members, the emptiest first.
func machinesOf(r state.Reader, pool string) (machines []machine) {
	for name, member := range state.MachinesOfPools(r) {
		inst, exists := state.Instances.Get(r, name)
		if member.Pool != pool || member.State != core.MemberActive || !exists {
			continue
		}
		m := machine{Member: member, instance: inst}
		for _, guest := range state.Instances.By(r, state.ByNode, name) {
			claim := Claim(r, &guest)
			m.guests = append(m.guests, guest)
			m.reserved.CPU += claim.Resources.CPU
			m.reserved.Memory += claim.Resources.Memory
		}
		machines = append(machines, m)
	}

	slices.SortStableFunc(machines, func(a, b machine) int {
		return cmp.Or(cmp.Compare(a.reserved.Memory, b.reserved.Memory), cmp.Compare(a.reserved.CPU, b.reserved.CPU),
			cmp.Compare(len(a.guests), len(b.guests)), b.Joined.Compare(a.Joined))
	})
	return machines
}

// holds says what must leave a machine before it ends. An empty machine must be drained, too: until then, an instance
// may still be placed there.
func (m *machine) holds() string {
	var services []string
	for _, guest := range m.guests {
		services = append(services, guest.Service)
	}
	switch {
	case services != nil:
		return "it still runs " + english.Some(slices.Compact(slices.Sorted(slices.Values(services))), 3)
	case m.Drain == nil:
		return "its drain begins"
	}
	return ""
}

// isDown reports whether a machine has worked, and its node is down. One that still boots can miss heartbeats after it
// has joined, and has the time of any instance that starts.
func (m *machine) isDown(r state.Reader) bool {
	node, _ := state.NodeStatuses.Get(r, m.Name)
	instance, _ := state.InstanceStatuses.Get(r, m.Name)
	hasWorked := instance.Verified || len(m.guests) > 0
	return hasWorked && node.State == core.NodeDown
}

// readPool returns the nodes of a pool for its planner.
func readPool(r state.Reader, v *rollout.View) (pool rollout.Pool) {
	isPool := false
	for _, spec := range v.Specs {
		isPool = isPool || spec.NodePool
	}
	if !isPool {
		return pool
	}

	machines := machinesOf(r, v.Service.Name)
	pool.Machines = map[string]rollout.Machine{}
	for rank, m := range machines {
		pool.Machines[m.Name] = rollout.Machine{IsDown: m.isDown(r), Holds: m.holds(), Rank: rank}
	}
	if v.Rollout == nil || v.Rollout.Phase.Done() {
		return pool
	}

	for _, svc := range state.ServicesIn(r, v.Service.Name) {
		mover := newMover(r, &svc, v.Rollout, machines)
		pool.Troubles = append(pool.Troubles, mover.troubles()...)
		pool.Arrivals = append(pool.Arrivals, mover.arrivals...)
	}
	return pool
}

// mover is a service whose instances move to the machines of a rollout.
type mover struct {
	*core.Service
	rollout    *core.Rollout
	failsOnNew bool              // its latest failure was on a new machine
	worksOnNew bool              // an instance is healthy on a new machine
	heldSince  *core.Drain       // of a machine that it keeps from ending, with an instance that serves
	settled    int               // healthy instances on machines that stay
	arrivals   []rollout.Arrival // on new machines
}

func newMover(r state.Reader, svc *core.Service, of *core.Rollout, machines []machine) *mover {
	m := &mover{Service: svc, rollout: of}
	var failedOn string
	if b := svc.Backoff; b != nil && b.Last != nil {
		failedOn = b.Last.Node
	}

	for _, host := range machines {
		isNew := host.instance.Revision == of.To
		if isNew && failedOn == host.Name {
			m.failsOnNew = true
		}

		for _, guest := range host.guests {
			if guest.Service == svc.Name && guest.Run == "" && guest.Desired == core.DesiredRun {
				status, _ := state.InstanceStatuses.Get(r, guest.ID)
				m.count(&host, &guest, &status)
			}
		}
	}
	return m
}

func (m *mover) count(host *machine, guest *core.Instance, status *core.InstanceStatus) {
	isNew := host.instance.Revision == m.rollout.To
	switch {
	case status.Healthy && host.Drain != nil:
		m.heldSince = host.Drain
	case status.Healthy:
		m.settled++
		m.worksOnNew = m.worksOnNew || isNew
	case isNew && guest.Revision == m.Active && !status.Verified:
		m.arrivals = append(m.arrivals, rollout.Arrival{Instance: guest.ID, Since: guest.Created})
	}
}

func (m *mover) hasFailedOnlySince(start time.Time) bool {
	return m.Backoff != nil && m.Backoff.Since.After(start)
}

// troubles returns why the service does not get onto the new machines.
func (m *mover) troubles() []rollout.Trouble {
	// A service that has failed before the rollout says nothing about the machines, unless it serves on an old one.
	isStuck := m.failsOnNew && !m.worksOnNew && m.settled < m.Count
	hasWorked := m.heldSince != nil || m.hasFailedOnlySince(m.rollout.Started)

	switch {
	case isStuck && hasWorked:
		cause := *m.Backoff.Last
		cause.Message = fmt.Sprintf("service %s fails on the machines of revision %d: %s", m.Name, m.rollout.To,
			core.WithoutExcerpts(cause.Message))
		cause.Logs = nil // they belong to that service, whose readers may be others
		return []rollout.Trouble{{Since: m.Backoff.Since, Failures: m.Backoff.Failures, Cause: cause}}

	case m.heldSince != nil && m.Unplaced != nil:
		since := m.heldSince.Since
		if m.Unplaced.Since.After(since) {
			since = m.Unplaced.Since
		}
		return []rollout.Trouble{{Since: since, Cause: core.Failure{
			Message: fmt.Sprintf("service %s has no place on the machines of revision %d: %s", m.Name, m.rollout.To,
				m.Unplaced.Reason),
		}}}
	}
	return nil
}

// endingMachines returns the machines that a rollout or an operator will replace. An instance that goes there would
// have to move again.
func endingMachines(r state.Reader, spec *core.Spec) (nodes []string) {
	if core.PoolsOf(spec.Constraints) == nil {
		return nil
	}
	for name, m := range state.MachinesOfPools(r) {
		inst, _ := state.Instances.Get(r, name)
		pool, _ := state.Services.Get(r, m.Pool)
		if inst.Revision != pool.Active || inst.Reason != "" {
			nodes = append(nodes, name)
		}
	}
	return nodes
}

// spreadOf returns how the instances of a spec are spread. In a pool, two nodes can share one power supply.
func spreadOf(spec *core.Spec) []core.Spread {
	byHost := core.Spread{Attribute: core.AttributeHost}
	if core.PoolsOf(spec.Constraints) == nil || slices.Contains(spec.Spread, byHost) {
		return spec.Spread
	}
	return append(slices.Clone(spec.Spread), byHost)
}

// machinesFirst sorts the ids of instances, with the instances on machines of pools last. Whether those have a place
// depends on whether their machines have one.
func machinesFirst(r state.Reader, instances map[string]core.Instance) []string {
	var first, last []string
	for _, id := range slices.Sorted(maps.Keys(instances)) {
		if state.IsMachine(r, instances[id].Node) {
			last = append(last, id)
		} else {
			first = append(first, id)
		}
	}
	return append(first, last...)
}
