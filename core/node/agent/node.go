package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/core/platform/restic"
	"github.com/instarhq/instar/core/platform/transfer"
	"github.com/instarhq/instar/core/state"
)

// publishNode writes this node with its targets to the store, if it has changed.
func (a *Agent) publishNode(targets []core.Target) {
	before, _ := state.Nodes.Get(a.view(), a.cfg.Node)
	member, _ := state.Members.Get(a.view(), a.cfg.Node)
	node := core.Node{
		Format: core.Format, Name: a.cfg.Node, Version: a.cfg.Version, Architecture: runtime.GOARCH,
		Labels:  maps.Clone(member.Labels(a.cfg.Labels)),
		Targets: keepReasons(before.Targets, withoutIsolation(a.blocked.addTo(targets))),
		Started: a.started, Key: a.cfg.Key, Subnets: a.subnets(), Direct: a.directNetwork(),
		API: a.cfg.API, Level: a.cfg.Level, Scans: a.cfg.Scans(), VolumeProblems: a.volumes.Problems(),
	}
	node.Transfers = a.cfg.Volumes.Copier != nil && transfer.Check() == nil
	program := restic.Installed(context.Background())
	node.Restic, node.ResticStores = program.Version, program.Stores
	if a.cfg.Volumes.Dir != "" {
		node.VolumeDir, _ = filepath.Abs(a.cfg.Volumes.Dir) // empty means unknown
	}
	a.addShutdown(&node)
	if a.cfg.Relays != nil {
		node.Loopback, node.Relay, node.Unreached = a.cfg.Relays.Loopback(), a.cfg.Relays.Address(), a.cfg.Relays.Unreached()
		// After a restart of this process, the address of the running relay is not known yet.
		node.Relay = cmp.Or(node.Relay, before.Relay)

		// A reason can contain the current time, and would then be written again and again (I14).
		node.Unreached = maps.Clone(node.Unreached)
		for peer, reason := range node.Unreached {
			node.Unreached[peer] = cause.Keep(before.Unreached[peer], reason)
		}
		a.addPaths(&node)
	}
	write := func(tx *state.Tx) {
		stored, _ := state.Nodes.Get(tx, node.Name)
		node.Away = stored.Away         // core/node/volumes/fence writes it
		node.BadDisks = stored.BadDisks // core/node/volumes/disks writes them
		keepGivenUp(stored.Targets, node.Targets)
		if string(jsonOf(stored)) != string(jsonOf(node)) {
			state.Nodes.Put(tx, node.Name, node)
		}
	}
	a.reporter.Report(report.Observation{Kind: core.KindNode, ID: node.Name, Size: len(jsonOf(node)), Write: write})
}

// keepReasons returns the targets with their stored reasons, where these describe the same failure.
func keepReasons(stored, targets []core.Target) []core.Target {
	targets = slices.Clone(targets)
	for i := range targets {
		t := &targets[i]
		at := slices.IndexFunc(stored, func(old core.Target) bool {
			return old.Kind == t.Kind && old.Driver == t.Driver && old.Name == t.Name
		})
		if at >= 0 {
			t.Reason = cause.Keep(stored[at].Reason, t.Reason)
		}
	}
	return targets
}

// keepGivenUp marks the targets that an operator has given up, until they are healthy again.
func keepGivenUp(stored, current []core.Target) {
	for i := range current {
		t := &current[i]
		t.GivenUp = !t.Healthy && slices.ContainsFunc(stored, func(old core.Target) bool {
			return old.GivenUp && old.ID() == t.ID()
		})
	}
}

// publishDrivers writes the descriptions of this node's drivers to the store, and deletes those of removed drivers.
func (a *Agent) publishDrivers() {
	have := map[string]bool{}
	view := a.view()
	for _, d := range a.cfg.Host.Drivers() {
		d.Format, d.Node = core.Format, a.cfg.Node
		d.Workload = a.readableAttributes(view, &d)
		id := core.DriverID(a.cfg.Node, d.Kind, d.Name)
		have[id] = true
		publish(a, state.Drivers, core.KindDriver, id, d)
	}
	for id := range state.Drivers.By(view, state.ByNode, a.cfg.Node) {
		if !have[id] {
			a.retract(core.KindDriver, id, func(tx *state.Tx) { state.Drivers.Delete(tx, id) })
		}
	}
}

// readableAttributes returns the workload attributes that are published for a driver. While the cluster has members of
// an earlier level, these are only the attributes that the members' drivers have, too. Otherwise such a member, as the
// leader, would add the defaults of new attributes to a declaration, and its drivers would refuse them.
func (a *Agent) readableAttributes(view *state.View, d *core.Driver) []core.Attribute {
	cluster, joined := state.Clusters.Get(view, core.ClusterObject)
	if !joined || cluster.Level >= a.cfg.Level {
		return d.Workload
	}
	known := d.Workload
	for _, other := range state.Drivers.All(view) {
		node, _ := state.Nodes.Get(view, other.Node)
		if other.Kind != d.Kind || other.Name != d.Name || node.Level >= a.cfg.Level {
			continue
		}
		known = slices.DeleteFunc(slices.Clone(known), func(attribute core.Attribute) bool {
			return !slices.ContainsFunc(other.Workload, func(o core.Attribute) bool { return o.Name == attribute.Name })
		})
	}
	return known
}

// forgetStale deletes this node's statuses of objects that the store has deleted. The status may have been written
// after the deletion.
func (a *Agent) forgetStale(view *state.View) {
	for id := range state.InstanceStatuses.By(view, state.ByNode, a.cfg.Node) {
		if _, ok := state.Instances.Get(view, id); ok {
			continue
		}
		a.retract(core.KindInstanceStatus, id, func(tx *state.Tx) {
			if _, ok := state.Instances.Get(tx, id); !ok {
				state.InstanceStatuses.Delete(tx, id)
			}
		})
	}
	for id, status := range state.RouteStatuses.By(view, state.ByNode, a.cfg.Node) {
		if _, ok := state.Routes.Get(view, status.Route); ok {
			continue
		}
		a.retract(core.KindRouteStatus, id, func(tx *state.Tx) {
			if _, ok := state.Routes.Get(tx, status.Route); !ok {
				state.RouteStatuses.Delete(tx, id)
			}
		})
	}
}

func (a *Agent) retract(kind core.Kind, id string, write func(*state.Tx)) {
	a.reporter.Report(report.Observation{Kind: kind, ID: id, Size: len(id), Write: write})
}

// publish writes an object unless the store already has the same value.
func publish[T any](a *Agent, table state.Table[T], kind core.Kind, id string, value T) {
	data := jsonOf(value)
	a.reporter.Report(report.Observation{Kind: kind, ID: id, Size: len(data), Write: func(tx *state.Tx) {
		if old, ok := table.Get(tx, id); ok && string(jsonOf(old)) == string(data) {
			return
		}
		table.Put(tx, id, value)
	}})
}

// jsonOf encodes an object of package core. This cannot fail for values of this process.
func jsonOf(v any) []byte {
	data, _ := json.Marshal(v)
	return data
}
