package targets

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// NotConfiguredReason is the reason of a target whose block was removed, although it has instances.
const NotConfiguredReason = "its node does not have it in its configuration any more"

// Lost returns the target of an instance that may still run, if instar cannot control that target.
func Lost(r state.Reader, inst *core.Instance) (v core.TargetView, isLost bool) {
	v.ID = core.LeaseID(core.DriverCompute, inst.Driver, inst.Target)
	if status, _ := state.InstanceStatuses.Get(r, inst.ID); status.Phase == core.InstanceGone {
		return v, false
	}
	if lease, isShared := state.Leases.Get(r, v.ID); isShared {
		v.Scope, v.Uncontrolled = core.ScopeCluster, WhyUnreached(r, &lease)
		return v, v.Uncontrolled != "" && v.Uncontrolled != UnheldReason
	}

	v.Scope, v.Node = core.ScopeNode, inst.Node
	node, isKnown := state.Nodes.Get(r, inst.Node)
	switch t, has := Find(node.Targets, v.ID); {
	case !isKnown, inst.Driver == "", t.Healthy, t.IsStarting():
	case has:
		v.Uncontrolled = cmp.Or(t.Reason, "it is not healthy")
	default:
		v.Uncontrolled = NotConfiguredReason
	}
	return v, v.Uncontrolled != ""
}

// WhyUndeleted names the lost target for which the deletion of a service waits; empty: none.
func WhyUndeleted(r state.Reader, svc *core.Service) string {
	if !svc.Deleting {
		return ""
	}
	for _, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		if v, isLost := Lost(r, &inst); isLost {
			return fmt.Sprintf("target %s, where %s may still run: %s. Repair it, or if it is gone for good: %s",
				v.ID, inst.ID, v.Uncontrolled, GiveUpCommand(v.ID, v.Node))
		}
	}
	return ""
}

// unconfigured returns the targets of single nodes that have instances, and no block.
func unconfigured(r state.Reader) (views []core.TargetView) {
	for _, inst := range state.Instances.All(r) {
		v, isLost := Lost(r, &inst)
		isListed := slices.ContainsFunc(views, func(w core.TargetView) bool { return w.ID == v.ID && w.Node == v.Node })
		if isLost && !isListed && v.Uncontrolled == NotConfiguredReason {
			views = append(views, v)
		}
	}
	return views
}
