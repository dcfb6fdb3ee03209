package nodes

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/core/state/targets"
)

// GiveUpTarget ends all waits for a target that cannot be controlled. Its instances count as gone.
func GiveUpTarget(tx *state.Tx, req core.TargetRequest, now time.Time) error {
	lease, shared := state.Leases.Get(tx, req.Target)
	if !shared {
		return giveUpLocal(tx, req, now)
	}
	if targets.WhyUncontrolled(tx, &lease) == "" {
		return errControlled(req.Target)
	}

	lease.GivenUp = true
	state.Leases.Put(tx, req.Target, lease)
	findings.Forget(tx, &lease)
	for _, inst := range state.Instances.All(tx) {
		if targets.Has(tx, &lease, &inst) {
			markGone(tx, &inst, now)
		}
	}
	return nil
}

// giveUpInstances ends the instances at a lost target of one node. It leaves those whose successor would write to their
// volumes (I11).
func giveUpInstances(tx *state.Tx, req core.TargetRequest, now time.Time) (ended int, writer string) {
	for _, inst := range state.Instances.By(tx, state.ByNode, req.Node) {
		if v, isLost := targets.Lost(tx, &inst); !isLost || v.ID != req.Target {
			continue
		}

		svc, _ := state.Services.Get(tx, inst.Service)
		revision, _ := state.Revisions.Get(tx, core.RevisionID(inst.Service, inst.Revision))
		if len(revision.Spec.Volumes) > 0 && !svc.Deleting {
			writer = inst.Service
			continue
		}
		markGone(tx, &inst, now)
		ended++
	}
	return ended, writer
}

func giveUpLocal(tx *state.Tx, req core.TargetRequest, now time.Time) error {
	switch ended, writer := giveUpInstances(tx, req, now); {
	case ended > 0:
		return nil
	case writer != "":
		return core.Errorf(core.CodeConflict, "service %q may still write to its volumes at target %s", writer, req.Target).
			WithHint("repair the target; or end its processes, and first run: instar service delete %s", writer)
	}

	on := targets.On(tx, req.Target)
	switch t, has := on[req.Node]; {
	case len(on) == 0:
		return core.Errorf(core.CodeNotFound, "no target named %q", req.Target).
			WithHint("`instar target list` lists the targets")
	case !has:
		return core.Errorf(core.CodeInvalid, "target %s is not shared: name a node that has it", req.Target).
			WithHint("%s", targets.GiveUpCommand(req.Target, "NODE"))
	case t.Healthy:
		return errControlled(req.Target)
	case !t.CarriesRoutes():
		return core.Errorf(core.CodeInvalid, "target %s has neither instances nor routes to give up", req.Target)
	}

	node, _ := state.Nodes.Get(tx, req.Node)
	node.Targets = slices.Clone(node.Targets)
	for i := range node.Targets {
		if t := &node.Targets[i]; t.ID() == req.Target {
			t.GivenUp = true
		}
	}
	state.Nodes.Put(tx, req.Node, node)
	return nil
}

func errControlled(id string) error {
	return core.Errorf(core.CodeConflict, "target %s is healthy, so it cannot be given up", id).
		WithHint("to stop using it, change the services, then remove its block with `instar cluster configure DIR`")
}

// AcceptBackend makes what one node reaches the backend of a shared target.
func AcceptBackend(tx *state.Tx, req core.TargetRequest) error {
	lease, shared := state.Leases.Get(tx, req.Target)
	if !shared {
		return targets.ErrNotShared(req.Target)
	}
	backend := targets.On(tx, req.Target)[req.Node].Backend
	if backend.IsZero() {
		return core.Errorf(core.CodeConflict, "node %q has not reported a backend of target %s", req.Node, req.Target).
			WithHint("it must have the target, and that must be healthy: instar target list")
	}
	if targets.Reaches(&lease, req.Node, backend) {
		return nil
	}

	lease.Backend, lease.BackendFrom = backend, req.Node
	state.Leases.Put(tx, req.Target, lease)
	findings.Forget(tx, &lease)
	return nil
}

// markGone records that an instance has ended, although no agent has seen that.
func markGone(tx *state.Tx, inst *core.Instance, now time.Time) {
	state.InstanceStatuses.Put(tx, inst.ID, core.InstanceStatus{
		Format: core.Format, ID: inst.ID, Service: inst.Service, Node: inst.Node, Run: inst.Run, Phase: core.InstanceGone,
		Updated: now.UTC().Round(0),
	})
}
