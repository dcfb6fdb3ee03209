package rollout

import (
	"github.com/instarhq/instar/core"
)

// class says whether an instance serves, will serve, or must be replaced.
type class int

const (
	classStopping    class = iota // its desired state is drain or destroy, or it stops with its machine
	classEnded                    // failed, lost or gone: it never serves again
	classNodeRemoved              // its node was removed from the cluster
	classHealthy                  // serves, or can serve
	classReplacing                // like classHealthy, and must be replaced: it serves until its replacement does
	classUnhealthy                // was healthy, and fails its checks now
	classUnreachable              // was healthy, and its node is unreachable: it may serve again soon
	classDown                     // was healthy, and its node is down; or it does not serve and must be replaced anyway
	classStarting                 // was never healthy, and has time left
	// was never healthy, and its progress deadline has passed or an operator asked for a replacement
	classLate
	classMisplaced // was never healthy, and must start on another node
)

// group holds the instances of one revision by class, as indexes into View.Instances.
type group struct {
	classes map[class][]int
	running int // how many run and are not replaced at once
}

func (g *group) of(c class) []int { return g.classes[c] }
func (g *group) count(c class) int {
	return len(g.classes[c])
}

// healthy counts the instances that can serve.
func (g *group) healthy() int { return g.count(classHealthy) + g.count(classReplacing) }

// expected counts the instances that serve or will serve, without those that must be replaced.
func (g *group) expected() int {
	return g.count(classHealthy) + g.count(classStarting) + g.count(classUnreachable)
}

// group returns the instances of a revision, never nil.
func (p *planner) group(revision int) *group {
	g := p.groups[revision]
	if g == nil {
		g = &group{classes: map[class][]int{}}
		p.groups[revision] = g
	}
	return g
}

func (p *planner) classifyInstances() {
	for i := range p.v.Instances {
		inst := &p.v.Instances[i]
		g := p.group(inst.Revision)
		c := p.classOf(inst)
		g.classes[c] = append(g.classes[c], i)
		switch c {
		case classStopping, classEnded, classNodeRemoved, classDown, classMisplaced:
			continue
		}
		if inst.Status.Phase >= core.InstanceRunning {
			g.running++
		}
	}
}

func (p *planner) classOf(inst *Instance) class {
	allowed := progressTimeout(p.v.spec(inst.Revision))
	late := p.afterAdoption(inst, inst.Begun().Add(allowed), allowed)
	node := p.v.node(&inst.Instance)
	if node.Vanished && node.State == NodeUnreachable && p.isReplaceableEarly(inst) {
		node.State = NodeDown
	}
	served := p.wasHealthy(inst) ||
		p.v.spec(inst.Revision).Single && node.State != NodeReady // it may serve, and nothing may replace it
	switch {
	case inst.Desired != core.DesiredRun, inst.Status.Shutdown:
		return classStopping
	case inst.Status.Phase.Over():
		return classEnded
	case node.State == NodeRemoved:
		return classNodeRemoved
	case inst.Waits && (p.isReplacementAsked(inst) || node.State == NodeDown):
		return classMisplaced
	case inst.Waits:
		return classStarting
	case p.isServing(inst) && (p.isReplacementAsked(inst) || p.isDriftDue(inst)):
		return classReplacing
	case p.isServing(inst):
		return classHealthy
	case served && (node.State == NodeDown || p.isReplacementAsked(inst) && (node.State != NodeReady || !p.isRolling())):
		return classDown
	case served && node.State == NodeReady:
		return classUnhealthy
	case node.State == NodeDown, node.DrainReason != "":
		return classMisplaced
	case !served && node.State == NodeUnreachable && !p.v.heldSince().IsZero():
		return classMisplaced // requests wait for an instance, and must not wait for a node
	case inst.Reason != "":
		return classLate
	case served:
		return classUnreachable
	case inst.Revision == p.service.Active && p.mayStayUnhealthy(inst):
		return classStarting
	case !p.now.Before(late):
		return classLate
	}
	p.wakeAt(late)
	return classStarting
}

// wasHealthy reports whether an instance has ever passed its checks: its status says so, or a route has listed it.
func (p *planner) wasHealthy(inst *Instance) bool {
	_, listed := p.listed[inst.ID]
	return inst.Status.Verified || inst.Left != 0 || listed
}

// isReplaceableEarly reports whether a second instance is harmless, and can do the work on another node.
func (p *planner) isReplaceableEarly(inst *Instance) bool {
	spec := p.v.spec(inst.Revision)
	isBound := len(spec.Volumes) > 0 || spec.EveryNode
	return !isBound && !spec.Single && p.v.Ensemble == nil
}

// mayStayUnhealthy reports whether failed checks are no reason to replace an instance.
func (p *planner) mayStayUnhealthy(inst *Instance) bool {
	isUnwanted := p.isDriftDue(inst) || p.isReplacementAsked(inst)
	return p.v.spec(inst.Revision).KeepsUnhealthy() && inst.Status.Phase == core.InstanceRunning && !isUnwanted
}

// isServing reports whether an instance is healthy, its node answers, and it has an address for every route of its
// revision.
func (p *planner) isServing(inst *Instance) bool {
	if p.v.node(&inst.Instance).State != NodeReady || !inst.Status.Healthy ||
		inst.Status.Phase < core.InstanceRunning || inst.Status.Phase.Over() {
		return false
	}
	if p.v.isMachineDown(inst) { // its host may not have reported that yet
		return false
	}
	routes := p.v.spec(inst.Revision).Routes
	for i := range routes {
		if inst.Status.Addresses[routes[i].Port] == "" && !inst.Status.Completed {
			return false
		}
	}
	return true
}
