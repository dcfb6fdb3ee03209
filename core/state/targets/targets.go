// Package targets says which targets instar can control, and which nodes reach the backend of a shared one.
//
// A target that cannot be controlled may still run instances and forward requests. DESIGN.md has the rules.
package targets

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// ResumeCommand is the command that ends the pause of shared targets.
var ResumeCommand = core.Command("target resume")

// PausedReason says why nothing changes at a paused target.
var PausedReason = "it is paused since a restore, until: " + ResumeCommand.String()

// UnheldReason is the result of WhyUnreached while a lease moves.
const UnheldReason = "no node has its lease yet"

// GiveUpCommand returns the command after which nothing waits for a target. node is empty for a shared one.
func GiveUpCommand(id, node string) core.Remedy {
	if node != "" {
		return core.Command("target give-up", id, "-node", node)
	}
	return core.Command("target give-up", id)
}

// Reaches reports whether the backend that a node has reported is that of a lease.
func Reaches(lease *core.Lease, node string, b core.Backend) bool {
	switch want := lease.Backend; {
	case want.IsZero():
		return true
	case b.IsZero():
		return false
	case want.Identity != "" && b.Identity != "":
		return want.Identity == b.Identity || want.Identity == b.Former
	case want.Identity == "" && node == lease.BackendFrom:
		return true // or the block of a driver without identities could never change
	default:
		return want.Settings == b.Settings
	}
}

// Differs reports whether a node is known to have another backend under the name of a lease.
func Differs(lease *core.Lease, node string, b core.Backend) bool {
	return !b.IsZero() && !Reaches(lease, node, b)
}

// Find returns the target with an id.
func Find(all []core.Target, id string) (core.Target, bool) {
	for i := range all {
		if all[i].ID() == id {
			return all[i], true
		}
	}
	return core.Target{}, false
}

// On returns a target as each node of the cluster has reported it, by node.
func On(r state.Reader, id string) map[string]core.Target {
	on := map[string]core.Target{}
	for name, node := range state.Nodes.All(r) {
		if t, has := Find(node.Targets, id); has && !state.IsRemoved(r, name) {
			on[name] = t
		}
	}
	return on
}

// ComputeLease returns the lease of a compute target; false: it is not shared.
func ComputeLease(r state.Reader, driver, target string) (core.Lease, bool) {
	return state.Leases.Get(r, core.LeaseID(core.DriverCompute, driver, target))
}

// IsPaused reports whether a compute target is paused.
func IsPaused(r state.Reader, driver, target string) bool {
	lease, _ := ComputeLease(r, driver, target)
	return lease.Paused
}

// CheckNotPaused returns the error with which a command for an instance at a paused target is refused.
func CheckNotPaused(r state.Reader, inst *core.Instance) error {
	if !IsPaused(r, inst.Driver, inst.Target) {
		return nil
	}
	return core.Errorf(core.CodeConflict, "instance %s may belong to the original cluster: its target is paused "+
		"since a restore", inst.ID).WithHint("if the original is gone: %s", ResumeCommand)
}

// WhyPaused says for which paused target a service waits, because it has an instance there; empty: none.
func WhyPaused(r state.Reader, service string) string {
	for id, lease := range state.Leases.All(r) {
		if !lease.Paused {
			continue
		}
		for _, inst := range state.Instances.By(r, state.ByService, service) {
			if Has(r, &lease, &inst) {
				return "target " + id + ": " + PausedReason
			}
		}
	}
	return ""
}

// Has reports whether an instance may exist at the target of a lease.
func Has(r state.Reader, lease *core.Lease, inst *core.Instance) bool {
	status, _ := state.InstanceStatuses.Get(r, inst.ID)
	return IsOf(lease, inst.Driver, inst.Target) && status.Phase != core.InstanceGone
}

// IsOf reports whether a lease is that of a compute target.
func IsOf(lease *core.Lease, driver, target string) bool {
	return lease.Kind == string(core.DriverCompute) && lease.Driver == driver && lease.Target == target
}

// Services returns the services that have instances or routes at the target of a lease, sorted.
func Services(r state.Reader, lease *core.Lease) (names []string) {
	for _, route := range state.Routes.All(r) {
		if lease.Kind == string(core.DriverTraffic) && route.Spec.IsCarriedBy(lease.Driver, lease.Target) {
			names = append(names, route.Service)
		}
	}
	for _, inst := range state.Instances.All(r) {
		if Has(r, lease, &inst) {
			names = append(names, inst.Service)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// WhyUncontrolled says why instar cannot change anything at a shared target; empty if it can.
func WhyUncontrolled(r state.Reader, lease *core.Lease) string {
	if lease.Paused {
		return PausedReason
	}
	return WhyUnreached(r, lease)
}

// WhyUnreached says why no node reads the backend of a shared target; empty if the holder of its lease does.
func WhyUnreached(r state.Reader, lease *core.Lease) string {
	on := On(r, lease.ID())
	status, judged := state.NodeStatuses.Get(r, lease.Node)
	switch t, isHeld := on[lease.Node]; {
	case len(on) == 0:
		return "no node has it in its configuration"
	case !isHeld || Differs(lease, lease.Node, t.Backend):
		return whyUnheld(lease, on)
	case judged && status.State != core.NodeReady:
		return fmt.Sprintf("node %s, which has its lease, is %s", lease.Node, status.Text())
	case !t.Healthy:
		return cmp.Or(t.Reason, "it is not healthy")
	}
	return ""
}

func whyUnheld(lease *core.Lease, on map[string]core.Target) string {
	var reasons []string
	for name, t := range on {
		switch {
		case Differs(lease, name, t.Backend):
		case t.Healthy:
			return UnheldReason
		default:
			reasons = append(reasons, "on "+name+": "+t.Reason)
		}
	}
	if len(reasons) == 0 {
		return "no node reaches " + lease.Backend.String()
	}
	return slices.Min(reasons)
}

// Shared returns the shared targets that a node has, or that have instances, sorted by id.
func Shared(r state.Reader) (views []core.TargetView) {
	for id, lease := range state.Leases.All(r) {
		v := core.TargetView{
			ID: id, Node: lease.Node, Scope: core.ScopeCluster, Backend: lease.Backend, Paused: lease.Paused,
			GivenUp: lease.GivenUp, Uncontrolled: WhyUncontrolled(r, &lease), Services: Services(r, &lease),
			Others: map[string]core.Backend{},
		}
		on := On(r, id)
		for name, t := range on {
			if Differs(&lease, name, t.Backend) {
				v.Others[name] = t.Backend
			}
		}

		hasInstances := lease.Kind == string(core.DriverCompute) && len(v.Services) > 0
		if len(on) > 0 || hasInstances {
			views = append(views, v)
		}
	}
	return views
}

// Local returns the compute and traffic targets that belong to one node.
func Local(r state.Reader) (views []core.TargetView) {
	for name, node := range state.Nodes.All(r) {
		for _, t := range node.Targets {
			isListed := t.Kind == core.DriverCompute || t.CarriesRoutes()
			if !isListed || state.IsRemoved(r, name) || state.Leases.Seq(r, t.ID()) != 0 {
				continue
			}

			v := core.TargetView{ID: t.ID(), Node: name, Scope: t.Scope, GivenUp: t.GivenUp}
			if status, judged := state.NodeStatuses.Get(r, name); judged && status.State != core.NodeReady {
				v.Uncontrolled = "the node is " + status.Text()
			} else if !t.Healthy {
				v.Uncontrolled = t.Reason
			}
			views = append(views, v)
		}
	}
	return append(views, unconfigured(r)...)
}

// Counts reports whether the status of a route still matters: its target is not given up, and has no other holder now.
func Counts(r state.Reader, s *core.RouteStatus) bool {
	id := core.LeaseID(core.DriverTraffic, s.Driver, s.Target)
	if lease, shared := state.Leases.Get(r, id); shared {
		return !lease.GivenUp && (lease.Node == "" || lease.Node == s.Node)
	}

	node, _ := state.Nodes.Get(r, s.Node)
	t, _ := Find(node.Targets, id)
	return !t.GivenUp
}

// ErrNotShared is the error for an id that names no shared target.
func ErrNotShared(id string) error {
	return core.Errorf(core.CodeNotFound, "no shared target named %q", id).
		WithHint("`instar target list` lists the targets")
}
