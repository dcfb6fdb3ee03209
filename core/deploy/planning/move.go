package planning

import (
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// Move is the question whether the volumes of a service and its group can leave a node.
type Move struct {
	Service, From string
	To            string   // empty: the best node
	Avoid         []string // nodes that are chosen only if no other fits
	Except        []string // nodes that are never chosen
	FromCopy      bool     // the target has the data already, so From sends nothing
}

// Target returns the node that would get the volumes, or why there is none. It does not know the free space of disks,
// and ignores what ends by itself, such as a rollout.
func (m Move) Target(r state.Reader) (string, *core.Error) {
	if err, is := core.AsError(state.CheckLevel(r, "moving a volume", core.LevelResilience)); is {
		return "", err
	}
	group := state.VolumeGroup(r, m.Service)
	for _, service := range group {
		if err := checkMovable(r, service); err != nil {
			return "", err
		}
	}
	isOutside := state.Members.Seq(r, m.From) == 0 || state.IsRemoved(r, m.From)
	if isOutside && !m.FromCopy && !state.CanTransfer(r, m.From) {
		return "", core.Errorf(core.CodeUnsupported, "node %s is not a member of a cluster", m.From).
			WithHint("only members send and receive volumes")
	}
	for _, node := range []string{m.From, m.To} {
		if node != "" && !m.FromCopy && !state.CanTransfer(r, node) {
			return "", errNoRsync("node " + node + " has no rsync")
		}
	}
	targets := slices.DeleteFunc(slices.Clone(ComputeTargets(r)), func(t place.Target) bool {
		return t.Node == m.From || m.To != "" && t.Node != m.To || slices.Contains(m.Except, t.Node) ||
			state.SharedTargets(r)[rollout.Compute{Driver: t.Driver, Target: t.Name}]
	})
	others := len(targets)
	targets = slices.DeleteFunc(targets, func(t place.Target) bool { return !state.CanTransfer(r, t.Node) })
	if len(targets) == 0 && others > 0 {
		return "", errNoRsync("no other node has rsync")
	}
	requests := groupRequests(r, group, servingRevision)
	if len(requests) == 0 { // the service is deleted, so any node will do
		requests = []place.Request{{Service: m.Service, Count: 1}}
		if len(targets) > 0 {
			requests[0].Driver = targets[0].Driver
		}
	}
	requests[0].Avoid = m.Avoid
	if e := state.EnsembleOf(r, m.Service); e != nil && (m.To == "" || !e.AllowTogether) {
		requests[0].Apart = nodesOfOthers(r, m.Service, e)
	}
	node, failed := nodeForAll(r, requests, targets)
	if failed != nil {
		where := "no other node can run service " + failed.service
		if m.To != "" {
			where = fmt.Sprintf("node %s cannot run service %s", m.To, failed.service)
		}
		if m.To == "" && len(targets) == 0 { // placement would blame a missing driver, but it has seen no node
			failed.why = "no further node has a compute target"
		}
		if member, _ := state.Members.Get(r, m.To); member.Drain != nil { // no hint, because statuses quote the message
			failed.why += "; `instar node drain -undo " + m.To + "` ends that"
		}
		return "", core.Errorf(core.CodeConflict, "%s: %s", where, failed.why).WithObject(core.KindService, failed.service).
			WithHint("the target needs the service's driver and room for its resources, and must meet its constraints. " +
				"To change a constraint: allow both nodes, apply, move, then remove the old node from it")
	}
	return node, nil
}

// checkMovable returns an error if a service has a volume that stays on its node and cannot move.
func checkMovable(r state.Reader, service string) *core.Error {
	svc, _ := state.Services.Get(r, service)
	revision, _ := state.Revisions.Get(r, core.RevisionID(service, servingRevision(&svc)))
	for _, v := range revision.Spec.Volumes {
		if id := v.ID(service); v.Local || v.Source != "" && v.StaysOnNode() {
			return core.Errorf(core.CodeUnsupported, "volume %s has the source %s, which instar does not copy", id, v.Source).
				WithObject(core.KindVolume, id).WithHint("only volumes without `source` can move")
		}
	}
	return nil
}

func errNoRsync(message string) *core.Error {
	return core.Errorf(core.CodeUnsupported, "%s", message).
		WithHint("install the package rsync there; instard finds it within five minutes, or after a restart")
}

// LeavingVolumes returns the services whose volumes a drain moves away from a node, sorted.
func LeavingVolumes(r state.Reader, node string) []string {
	if !state.MovesVolumesAway(r, node) {
		return nil
	}
	return slices.DeleteFunc(state.ManagedVolumesOn(r, node), func(service string) bool {
		return whyVolumesStay(r, service, node) != ""
	})
}

// whyVolumesStay returns why a drain cannot move the volumes of a service; empty: it can.
func whyVolumesStay(r state.Reader, service, node string) string {
	if move, _ := state.VolumeMoveOf(r, service); move.IsActive() {
		return "" // its instance on the target takes the room that Target would look for
	}
	if _, err := (Move{Service: service, From: node}).Target(r); err != nil {
		return err.Message
	}
	return ""
}

// DescribeMove says what a drain waits for while it moves the volumes of a service.
func DescribeMove(r state.Reader, service string, drain *core.Drain) string {
	switch move, _ := state.VolumeMoveOf(r, service); {
	case move.State == core.VolumeFencing:
		return "the failover of its volumes"
	case move.IsActive() && move.Awaits != "":
		return "the end of " + move.Awaits + ", before its volumes move"
	case move.IsActive():
		return fmt.Sprintf("the move of its volumes to %s: %d of %d MiB",
			move.To, move.Progress.Copied>>20, move.Progress.Total>>20)
	case move.State != core.VolumeFailed || move.Ended.Before(drain.Since):
		return "the move of its volumes"
	case move.Cancelled:
		return "instar volume move " + service + ": " + move.Failure
	default:
		return "another attempt to move its volumes: " + move.Failure
	}
}

// keepDrainedNodeOpen hides the drain of the node that has the service's data from the planner. The move replaces the
// instance when the data is ready on another node. A member of an ensemble that stays needs no replacement.
func keepDrainedNodeOpen(r state.Reader, v *rollout.View) {
	if len(v.Nodes) == 0 {
		return
	}
	for _, vol := range state.DesiredVolumes(r, v.Service.Name) {
		node := v.Nodes[vol.Node]
		staysInPlace := v.Ensemble != nil && !v.Ensemble.Self.Drained.IsZero()
		if node.DrainReason == "" || !state.MovesVolumesAway(r, vol.Node) && !staysInPlace {
			continue
		}
		node.DrainReason = ""
		v.Nodes = maps.Clone(v.Nodes) // all services share it
		v.Nodes[vol.Node] = node
	}
}

// NodeForData returns the best node for the data of a service whose own node is gone, or why there is none.
func NodeForData(r state.Reader, service string) (node, why string) {
	svc, _ := state.Services.Get(r, service)
	targets, request := ComputeTargets(r), place.Request{Count: 1}
	if revision, runs := state.Revisions.Get(r, core.RevisionID(service, svc.Revision)); runs {
		request = Request(r, service, revision.Number, 1, &revision.Spec)
		request.Volumes = nil
		request.Avoid, request.Apart = append(request.Avoid, request.Apart...), nil // a smaller site must still serve
	} else if len(targets) > 0 {
		request.Driver = targets[0].Driver
	}
	places, why := derivedLedger.Of(r).Place(request, targets)
	if len(places) == 0 {
		return "", why
	}
	return places[0].Node, ""
}

// SuitsCopy reports whether a copy should stay on its node. A short absence is no reason to send all data again.
func SuitsCopy(r state.Reader, g *state.Replicated, node string) bool {
	if state.WhyClosed(r, node) == string(core.NodeUnreachable) {
		return true
	}
	_, err := Move{Service: g.Service, From: g.Node, To: node}.Target(r)
	return err == nil
}
