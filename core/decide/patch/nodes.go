package patch

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// emptyWithin is the time in which a node must be drained. Otherwise it takes instances again, and the patch ends.
	emptyWithin = time.Hour
	// backWithin is the time in which a node must answer after its command should have ended. Large machines start
	// slowly.
	backWithin = 15 * time.Minute
	// healthyWithin is the time in which a node must be healthy after its command.
	healthyWithin = 10 * time.Minute
	// knownWithin is the time for which a patch waits until an updated machine has been compared with the advisories.
	knownWithin = 30 * time.Minute
	// servesWithin is the time in which the services of a node must serve again after its drain has ended.
	servesWithin = 10 * time.Minute
	// checkServicesEvery is the interval of checks in that time. The health of instances wakes no patch.
	checkServicesEvery = 2 * time.Second
)

// Machine is the state of a node that a patch depends on.
type Machine struct {
	Hold    string    // reason why the cluster needs the node now; empty: it does not
	Window  string    // reason why its instances must not be moved now; empty: none
	Opens   time.Time // end of that reason; zero: unknown
	Gone    bool      // the node has left the cluster
	Leads   bool
	Drained bool   // the node takes no instances
	Runs    string // the remaining instances of a drained node, and what they wait for; empty: the patch need not wait
	Ill     string // reason why the node is not healthy; empty: it is healthy

	Serves []string // the services with a healthy instance on the node
	Down   []string // those of PatchNode.Served that do not serve now

	Primaries int // how many ensembles have their primary on the node

	core.Machine
	Known bool     // the installed packages have been compared with the advisories, or will not be
	Open  []string // the current vulnerabilities of the machine
}

// Order drains a node for a patch, or ends that.
type Order struct {
	Node string
	Undo bool // true: the node takes instances again; false: it is drained
}

// AdvanceNodes returns the next state of a patch of nodes, the nodes to drain or to enable again, and the time of the
// next check; zero: after the next change. Only one node is out of service at a time.
func AdvanceNodes(
	p core.Patch, look func(node string) Machine, now time.Time,
) (next core.Patch, orders []Order, wake time.Time) {
	if p.State.Over() {
		return p, nil, wake
	}
	a := nodes{Patch: p, look: look, now: now.UTC().Round(0)}
	a.Nodes = slices.Clone(p.Nodes)
	for i := range a.Nodes {
		if n := &a.Nodes[i]; n.State.OutOfService() {
			a.follow(n)
		}
	}
	if a.State == core.PatchRunning &&
		!slices.ContainsFunc(a.Nodes, func(n core.PatchNode) bool { return n.State.OutOfService() }) {
		a.begin()
	}
	over := !slices.ContainsFunc(a.Nodes, func(n core.PatchNode) bool { return !n.State.Over() })
	switch {
	case over:
		a.State, a.Ended = core.PatchDone, a.now
	case a.State == core.PatchPlanned && now.Sub(a.Started) > keptPlan:
		a.State, a.Ended = core.PatchCancelled, a.now
	}
	return a.Patch, a.orders, a.wake
}

const gone = "the node has left the cluster"

// nodes is a running patch of nodes.
type nodes struct {
	core.Patch
	look   func(node string) Machine
	now    time.Time
	orders []Order
	wake   time.Time
}

// begin drains the next node, those with primaries and the leader last. It waits for a node that the cluster needs now,
// unless there is another one.
func (a *nodes) begin() {
	chosen, leads, primaries := -1, false, 0
	for i := range a.Nodes {
		n := &a.Nodes[i]
		if n.State != core.StepReady {
			continue
		}
		m := a.look(n.Node)
		switch {
		case m.Gone:
			a.enter(n, core.StepSkipped, gone)
		case m.Hold != "":
			n.Note = "it waits: " + m.Hold
		case m.Window != "" && !a.AnyTime:
			n.Note = "it waits: " + m.Window
			a.wake = earlier(a.wake, m.Opens)
		case chosen < 0, m.Primaries < primaries, m.Primaries == primaries && leads && !m.Leads:
			chosen, leads, primaries = i, m.Leads, m.Primaries
			n.Note = ""
		default:
			n.Note = ""
		}
	}
	if chosen < 0 {
		return
	}
	n := &a.Nodes[chosen]
	a.enter(n, core.StepDraining, "")
	m := a.look(n.Node)
	n.Drained, n.Served = !m.Drained, m.Serves
	if n.Drained {
		a.orders = append(a.orders, Order{Node: n.Node})
	}
}

func (a *nodes) enter(n *core.PatchNode, state core.PatchStepState, note string) {
	n.State, n.Since, n.Note = state, a.now, note
}

// late reports whether a node has been in its state for too long.
func (a *nodes) late(n *core.PatchNode, within time.Duration) bool {
	if core.IsFuture(n.Since, a.now) { // a clock was ahead
		n.Since = a.now
	}

	until := n.Since.Add(within)
	if a.now.Before(until) {
		a.wake = earlier(a.wake, until)
		return false
	}
	return true
}

// follow updates the state of the node that is out of service.
func (a *nodes) follow(n *core.PatchNode) {
	m := a.look(n.Node)
	if m.Gone {
		a.enter(n, core.StepSkipped, gone)
		return
	}
	switch n.State {
	case core.StepDraining:
		a.drain(n, &m)
	case core.StepUpdating:
		a.update(n, &m)
	case core.StepChecking:
		a.check(n, &m)
	}
}

func (a *nodes) drain(n *core.PatchNode, m *Machine) {
	switch {
	case !m.Drained:
		a.stop(n, "the node was told to take instances again")
	case m.Runs == "" && m.Hold == "":
		a.enter(n, core.StepUpdating, "")
	case a.late(n, emptyWithin):
		a.serve(n) // nothing has changed there
		a.stop(n, fmt.Sprintf("the node was not ready for it within %s, and takes instances again: %s",
			emptyWithin, m.Runs+m.Hold))
	case m.Runs != "":
		n.Note = m.Runs
	default:
		n.Note = "it waits: " + m.Hold
	}
}

func (a *nodes) update(n *core.PatchNode, m *Machine) {
	run := m.Run
	switch {
	case run == nil || run.Patch != a.ID || run.Ended.IsZero():
		if a.late(n, m.Timeout.Std()+backWithin) {
			a.fail(n, fmt.Sprintf("the node has not reported within %s that its command has ended", m.Timeout.Std()+backWithin))
		}
	case run.Failure != nil:
		a.fail(n, run.Failure.Message)
	default:
		a.enter(n, core.StepChecking, "")
		a.check(n, m)
	}
}

// check enables a node again when it is healthy. Vulnerabilities that remain are recorded. If none was fixed, the patch
// ends.
func (a *nodes) check(n *core.PatchNode, m *Machine) {
	switch {
	case n.Resumed:
		a.awaitServices(n, m)
		return
	case m.Broken != "":
		a.fail(n, m.Broken)
		return
	case m.Ill != "":
		n.Note = "it waits: " + m.Ill
		if a.late(n, healthyWithin) {
			a.fail(n, fmt.Sprintf("the node is not healthy %s after its command: %s", healthyWithin, m.Ill))
		}
		return
	case !m.Known && len(n.Fixes) > 0:
		n.Note = "it waits until the installed packages have been compared with the advisories"
		if !a.late(n, knownWithin) {
			return
		}
	}
	n.Left = nil
	for _, id := range n.Fixes {
		if !m.Known || slices.Contains(m.Open, id) {
			n.Left = append(n.Left, id)
		}
	}
	mended := len(n.Left) < len(n.Fixes)
	if len(m.Restart) > 0 {
		n.Left = append(n.Left, "a restart is needed: "+m.Restart[0])
	} else {
		mended = mended || len(n.Restart) > 0
	}
	a.serve(n)
	if !mended && len(n.Fixes)+len(n.Restart) > 0 {
		a.stop(n, "the command has fixed nothing. The node takes instances again")
		return
	}

	n.Resumed, n.Since = true, a.now
	m.Drained = m.Drained && !n.Drained
	a.awaitServices(n, m)
}

// awaitServices ends the turn of a node when its services serve again. If the update has broken them, it would do the
// same on the other machines.
func (a *nodes) awaitServices(n *core.PatchNode, m *Machine) {
	down := english.Some(m.Down, 5)
	switch {
	case len(m.Down) == 0:
		a.enter(n, core.StepPatched, "")
	case m.Drained:
		a.enter(n, core.StepPatched, "not started since the update, because an operator has drained the node: "+down)
	case a.late(n, servesWithin):
		a.stop(n, fmt.Sprintf("not serving %s after the update: %s. `instar status` shows why. The node takes instances",
			servesWithin, down))
	default:
		n.Note = "it waits until these services serve again: " + down
		a.wake = earlier(a.wake, a.now.Add(checkServicesEvery))
	}
}

// serve enables a node again, unless it was drained before the patch.
func (a *nodes) serve(n *core.PatchNode) {
	if n.Drained {
		a.orders = append(a.orders, Order{Node: n.Node, Undo: true})
	}
}

// fail ends the patch. The failed node stays drained, because the state of its machine is unknown.
func (a *nodes) fail(n *core.PatchNode, why string) {
	hint := ""
	if n.Drained {
		hint = fmt.Sprintf(". The node stays drained: repair it, then `instar node drain %s -undo`", n.Node)
	}
	a.stop(n, why+hint)
}

// stop ends the patch with a node. The remaining nodes are not changed.
func (a *nodes) stop(n *core.PatchNode, why string) {
	a.enter(n, core.StepFailed, why)
	for i := range a.Nodes {
		if other := &a.Nodes[i]; other.State == core.StepReady {
			a.enter(other, core.StepSkipped, fmt.Sprintf("the patch has ended with node %s", n.Node))
		}
	}
}

// CancelNodes ends a patch of nodes when no command runs any more. A node that is still draining takes instances again.
func CancelNodes(p *core.Patch, by string, now time.Time) (orders []Order) {
	a := nodes{Patch: *p, now: now.UTC().Round(0)}
	for i := range a.Nodes {
		switch n := &a.Nodes[i]; n.State {
		case core.StepDraining:
			a.serve(n)
			a.enter(n, core.StepSkipped, "cancelled by "+by)
		case core.StepReady:
			a.enter(n, core.StepSkipped, "cancelled by "+by)
		}
	}
	return a.orders
}
