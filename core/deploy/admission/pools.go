package admission

import (
	"slices"
	"strconv"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// CheckPoolAccess refuses all but administrators what decides which programs run on the machines of a pool. A machine
// is a member of the cluster, so its programs read the whole state. action stands before "the pool".
func CheckPoolAccess(caller identity.Caller, action, service string, spec *core.Spec) error {
	if !spec.NodePool || caller.Role == core.AccessAdmin {
		return nil
	}
	return core.Errorf(core.CodeDenied,
		"%s may not %s the pool %q: its machines join the cluster, and read its whole state",
		caller.Principal, action, service).WithObject(core.KindService, service).
		WithHint("only an administrator can; operators can still patch, scale and roll back a pool")
}

// checkConfigOfPool is CheckPoolAccess for a config, whose change replaces the machines that mount it.
func checkConfigOfPool(r state.Reader, caller identity.Caller, config string) error {
	if caller.Role == core.AccessAdmin {
		return nil
	}
	for name, svc := range state.Services.All(r) {
		// A rollout of the desired revision may have failed, and the next change starts from either.
		for _, number := range []int{svc.Revision, svc.Active} {
			revision, _ := state.Revisions.Get(r, core.RevisionID(name, number))
			if revision.Spec.NodePool && IsMounted([]core.Declared{{Spec: revision.Spec}}, config) {
				return CheckPoolAccess(caller, "declare the config "+strconv.Quote(config)+" of", name, &revision.Spec)
			}
		}
	}
	return nil
}

// checkPools checks the changes of pools, and of the services in them.
func checkPools(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		if err := checkPool(r, s); err != nil {
			return err
		}
		if err := p.checkInPool(r, s); err != nil {
			return err
		}
	}

	for _, e := range p.declaredEnvironments {
		for _, service := range e.Services {
			if spec := p.desiredSpec(r, service); spec != nil && spec.NodePool {
				return errPoolInEnvironment(service, e.Name)
			}
		}
	}
	return p.checkDeletedPools(r)
}

func checkPool(r state.Reader, s *Proposed) error {
	exists := state.Services.Seq(r, s.Name) != 0
	if exists && state.IsPool(r, s.Name) != s.Spec.NodePool {
		return core.Errorf(core.CodeConflict, "service %q cannot gain or lose node_pool", s.Name).
			WithObject(core.KindService, s.Name).WithHint("declare a service with another name, and delete this one")
	}
	if !s.Spec.NodePool {
		return nil
	}

	if state.Clusters.Seq(r, core.ClusterObject) == 0 {
		return core.Errorf(core.CodeConflict, "the machines of the pool %q cannot join a standalone node", s.Name).
			WithObject(core.KindService, s.Name).
			WithHint("give the node a cluster block, restart it, and run: %s", core.Command("cluster init"))
	}
	for name, e := range state.Environments.All(r) {
		if slices.Contains(e.Services, s.Name) {
			return errPoolInEnvironment(s.Name, name)
		}
	}
	return nil
}

func errPoolInEnvironment(pool, environment string) error {
	return core.Errorf(core.CodeInvalid, "the pool %q cannot be in the environment %q: its machines are replaced one "+
		"after the other, and cannot switch with other services", pool, environment).WithObject(core.KindService, pool)
}

// checkInPool checks a new revision that asks for a pool.
func (p *Proposal) checkInPool(r state.Reader, s *Proposed) error {
	pools := core.PoolsOf(s.Spec.Constraints)
	if pools == nil || !isReplacing(*s) {
		return nil
	}

	driver := s.Spec.Compute.Driver
	nodes := state.NodesWithDriver(r, driver, core.NodeDown)
	if len(nodes) > 0 && len(state.ArtifactKeepers(r, driver)) == 0 {
		return core.Errorf(core.CodeConflict, "only machines of pools have the driver %s, so the artifact of service %q "+
			"would be lost with them", driver, s.Name).WithObject(core.KindService, s.Name).
			WithHint("give a node outside of the pools a target of that driver, too")
	}

	for _, pool := range pools {
		switch spec := p.desiredSpec(r, pool); {
		case spec == nil || !spec.NodePool:
			p.warn(s.Name, "it asks for the pool %s, which does not exist", pool)
		case s.Spec.Reserved() == core.Resources{} && !s.Spec.EveryNode:
			p.warn(s.Name, "it reserves no resources, so it always fits, and never makes the pool %s grow", pool)
		}
	}
	return nil
}

// checkDeletedPools refuses to delete a pool that a service asks for. Its machines would never become empty.
func (p *Proposal) checkDeletedPools(r state.Reader) error {
	for _, pool := range p.Deletes {
		if !state.IsPool(r, pool) {
			continue
		}
		for name := range state.ServicesIn(r, pool) {
			if !slices.Contains(p.Deletes, name) {
				return core.Errorf(core.CodeConflict, "service %q runs in the pool %q", name, pool).
					WithObject(core.KindService, pool).
					WithHint("first apply it without its constraint, or: %s", core.Command("service delete", name))
			}
		}
	}
	return nil
}
