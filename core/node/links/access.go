package links

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// Access says who may use the links of a target. It is a part of the configuration of core.LinkDriver. Every target has
// all links, so that one is ready as soon as an instance needs it.
type Access struct {
	// BridgeOnly refuses clients that are not on a bridge of this machine.
	BridgeOnly bool `json:"bridge_only,omitempty"`
	// Routes are the links that the instances at the target's address call, sorted. The others refuse all clients. nil:
	// all links serve, on the loopback interface or while those instances are unknown.
	Routes []string `json:"open_routes,omitzero"`
	// Bridges has the bridges of the callers for each of Routes that leads into a project. The empty name stands for
	// callers outside of projects.
	Bridges map[string][]string `json:"route_bridges,omitempty"`
	// Names are the DNS servers for the instances of projects.
	Names []NameSet `json:"names,omitempty"`
}

// Access returns who may use the links of a target.
func (l *Links) Access(target string) Access {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.saved[target]
	if at == nil || target == core.LinkTarget {
		return Access{}
	}
	return Access{BridgeOnly: true, Routes: at.Called, Bridges: at.Bridges, Names: at.nameSets(target)}
}

// IsOpen reports whether the data plane of a target serves the clients of a link.
func (l *Links) IsOpen(target, route string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.attempts[target]
	return target == core.LinkTarget || last.err == nil && slices.Contains(last.access.Routes, route)
}

// updateAccess saves which links the instances at the address of a target call, and their resolvers.
func (l *Links) updateAccess(target string, targets []core.Target) error {
	if target == core.LinkTarget {
		return nil
	}
	view := l.cfg.State.View()
	l.mu.Lock()
	defer l.mu.Unlock()
	at := l.saved[target]
	before := *at
	for i := range targets {
		t := &targets[i]
		if user := t.Driver + "/" + t.Name; t.Kind == core.DriverCompute && t.NodeAddress == at.Host &&
			!slices.Contains(at.Users, user) {
			at.Users = append(at.Users, user)
		}
	}
	if len(at.Users) == 0 || at.Called == nil && len(at.Ports) > 0 && state.IsFrozen(view) {
		return nil // the links are from a version that has not saved their callers
	}

	instances := l.instancesAt(view, at, targets)
	at.Called, at.Bridges = calledLinks(view, at, instances), l.callerBridges(view, at, instances, targets)
	l.updateResolvers(view, at, instances, targets)
	if reflect.DeepEqual(*at, before) {
		return nil
	}

	if err := durable.WriteJSON(l.cfg.File, l.saved); err != nil {
		*at = before
		return fmt.Errorf("listeners of the links: %w", err)
	}
	return nil
}

// calledLinks returns the links that instances may call at an address, sorted and not nil.
func calledLinks(view *state.View, at *listeners, instances []core.Instance) []string {
	called := []string{}
	if state.IsFrozen(view) { // the restored state may lack instances that run
		called = append(called, at.Called...)
	}

	for i := range instances {
		spec := specOf(view, &instances[i])
		for _, call := range spec.Calls {
			called = append(called, linksOf(view, spec, call)...)
		}
	}
	slices.Sort(called)
	return slices.Compact(called)
}

// instancesAt returns the instances that reach this node at an address.
func (l *Links) instancesAt(view *state.View, at *listeners, targets []core.Target) (here []core.Instance) {
	// An instance of a shared target keeps the address of this node when another node gets the lease.
	shared := map[string]bool{}
	for i := range targets {
		if t := &targets[i]; t.Scope == core.ScopeCluster && t.Kind == core.DriverCompute &&
			slices.Contains(at.Users, t.Driver+"/"+t.Name) {
			shared[t.Driver+"/"+t.Name] = true
		}
	}
	instances := state.Instances.By(view, state.ByNode, l.cfg.Node)
	if len(shared) > 0 {
		instances = state.Instances.All(view)
	}
	for _, inst := range instances {
		user := inst.Driver + "/" + inst.Target
		if !shared[user] && (inst.Node != l.cfg.Node || !slices.Contains(at.Users, user)) {
			continue
		}
		if !hasEnded(view, &inst) {
			here = append(here, inst)
		}
	}
	return here
}

// linksOf returns the links that the instances of a spec use for a call.
func linksOf(view *state.View, s *core.Spec, call core.Call) []string {
	links := []string{call.Link()}
	for _, port := range s.CalledPorts(call.Service) {
		links = append(links, core.PortLinkName(call.Link(), port))
	}
	if !s.HasNameFor(call.Service) {
		return links
	}

	for name := range state.Routes.By(view, state.ByService, call.Service) {
		main, _, ok := core.SplitNumberLink(name)
		if ok && main == call.Link() {
			links = append(links, name)
		}
	}
	return links
}

func hasEnded(view *state.View, inst *core.Instance) bool {
	status, _ := state.InstanceStatuses.Get(view, inst.ID)
	return inst.Desired == core.DesiredDestroy && status.Phase.Over()
}

func specOf(view *state.View, inst *core.Instance) *core.Spec {
	revision, _ := state.Revisions.Get(view, core.RevisionID(inst.Service, inst.Revision))
	return &revision.Spec
}
