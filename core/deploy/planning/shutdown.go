package planning

import (
	"cmp"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/state"
)

// derivedShutdowns has the nodes whose machines shut down or have shut down, sorted by name.
var derivedShutdowns = state.Derive(func(r state.Reader) (nodes []core.Node) {
	for name, node := range state.Nodes.All(r) {
		if node.Shutdown != nil && !state.IsRemoved(r, name) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}, core.KindNode, core.KindMember)

// ShuttingDown names a node whose machine shuts down and that still answers; empty: there is none.
func ShuttingDown(r state.Reader) string {
	for _, node := range derivedShutdowns.Of(r) {
		if answers(r, node.Name) {
			return node.Name
		}
	}
	return ""
}

func answers(r state.Reader, node string) bool {
	status, _ := state.NodeStatuses.Get(r, node)
	return status.State == "" || status.State == core.NodeReady
}

// AwaitsShutdown reports whether a shutdown is the reason if instances of a spec find no place: a node that could run
// them shuts down, or the only such node is shut down.
func AwaitsShutdown(r state.Reader, service string, spec *core.Spec) bool {
	return soleNode(r, service, spec) != "" || slices.ContainsFunc(derivedShutdowns.Of(r), func(node core.Node) bool {
		return answers(r, node.Name) && fits(r, service, spec, reopened(r, node.Name))
	})
}

// soleNode names a node whose shutdown leaves no node for a spec. Empty: an open node could run it, or no shutdown is
// the reason. It does not look at free room.
func soleNode(r state.Reader, service string, spec *core.Spec) string {
	nodes := derivedShutdowns.Of(r)
	if len(nodes) == 0 || fits(r, service, spec, ComputeTargets(r)) {
		return ""
	}
	for i := range nodes {
		if fits(r, service, spec, reopened(r, nodes[i].Name)) {
			return nodes[i].Name
		}
	}
	return ""
}

func describeShutdown(r state.Reader, node string) string {
	if answers(r, node) {
		return "node " + node + " shuts down"
	}
	return "node " + node + " is shut down"
}

func fits(r state.Reader, service string, spec *core.Spec, targets []place.Target) bool {
	request := Request(r, service, 0, 1, spec)
	request.Resources = core.Resources{}
	places, _ := place.NewLedger().Place(request, targets)
	return len(places) > 0
}

// reopened returns the compute targets of a node as they are without its shutdown.
func reopened(r state.Reader, node string) (targets []place.Target) {
	for _, target := range ComputeTargets(r) {
		if target.Node == node {
			target.Closed, target.Healthy = "", true
			targets = append(targets, target)
		}
	}
	return targets
}

// readShutdown returns what shutdowns mean for the rollout of a service.
func readShutdown(r state.Reader, v *rollout.View) (s rollout.Shutdown) {
	current, name := v.Rollout, v.Service.Name
	if current == nil || current.Phase.Done() || v.Specs[current.To] == nil ||
		current.Suspended == "" && len(derivedShutdowns.Of(r)) == 0 {
		return s
	}
	if sole := soleNode(r, name, v.Specs[current.To]); sole != "" {
		s.NoNode = describeShutdown(r, sole)
	}
	s.FromFits = v.Specs[current.From] != nil && fits(r, name, v.Specs[current.From], ComputeTargets(r))
	s.Blocks = blockedService(r, current)
	needs := allNeeds(r, name, v.Specs[current.To])
	for _, needed := range needs {
		if state.CanDoWithout(r, needs, needed, func(inst *core.Instance) bool { return shutsDown(r, inst.Node) }) {
			continue
		}
		s.Stops = cmp.Or(s.Stops, stopsWith(r, needed))
		if s.Lacks == "" && state.IsAbsent(r, needed, nil) {
			s.Lacks = needed
		}
	}
	return s
}

func shutsDown(r state.Reader, name string) bool {
	node, _ := state.Nodes.Get(r, name)
	return node.Shutdown != nil
}

// allNeeds returns the other services that a spec needs, directly or through their active revisions.
func allNeeds(r state.Reader, service string, spec *core.Spec) []string {
	found := []string{service}
	for i := 0; i < len(found); i++ {
		if i > 0 {
			spec = activeSpec(r, found[i])
		}
		for _, name := range state.Needs(spec) {
			if !slices.Contains(found, name) {
				found = append(found, name)
			}
		}
	}
	return found[1:]
}

// activeSpec returns the spec of a service's active revision; an empty one if it has none.
func activeSpec(r state.Reader, service string) *core.Spec {
	svc, _ := state.Services.Get(r, service)
	revision, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	return &revision.Spec
}

// stopsWith names the shutdown in progress that stops a service: no other node can run it, or all its instances are on
// nodes that shut down. Empty: none does.
func stopsWith(r state.Reader, service string) (why string) {
	if svc, _ := state.Services.Get(r, service); svc.Count == 0 {
		return ""
	}
	if sole := soleNode(r, service, activeSpec(r, service)); sole != "" && answers(r, sole) {
		return describeShutdown(r, sole)
	}
	shared := state.SharedTargets(r)
	for _, inst := range state.Instances.By(r, state.ByService, service) {
		node, _ := state.Nodes.Get(r, inst.Node)
		switch {
		case inst.Run != "":
		case node.Shutdown == nil, shared[rollout.Compute{Driver: inst.Driver, Target: inst.Target}]:
			return ""
		case answers(r, inst.Node):
			why = describeShutdown(r, inst.Node)
		}
	}
	return why
}

// blockedService names another service that has stopped for the same rollout of an environment, and could run now. It
// is down until all rollouts have switched or failed.
func blockedService(r state.Reader, own *core.Rollout) string {
	if own.Environment == nil {
		return ""
	}
	environment, _ := state.Environments.Get(r, own.Environment.Name)
	for _, name := range environment.AllServices() {
		svc, _ := state.Services.Get(r, name)
		other, _ := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts))
		if name != own.Service && other.Environment != nil && other.Environment.ID() == own.Environment.ID() &&
			rollout.HasStoppedFrom(&other) && fits(r, name, activeSpec(r, name), ComputeTargets(r)) {
			return name
		}
	}
	return ""
}
