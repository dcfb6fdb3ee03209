package patching

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
	"uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/nodes"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// maxFixes is the maximum number of a machine's vulnerabilities in a patch: an operating system without updates for
// years has thousands.
const maxFixes = 500

// startNodes begins a patch that updates the machines of nodes.
func (f *Feature) startNodes(
	ctx context.Context, meta core.Meta, request *core.PatchRequest,
) (p core.Patch, err error) {
	if len(request.Services) > 0 {
		return p, core.Errorf(core.CodeInvalid, "a patch can have services or nodes, not both").WithHint("begin two patches")
	}
	p = core.Patch{
		Format: core.Format, ID: uuid.New().String()[:8], Vulnerability: request.Vulnerability, State: core.PatchPlanned,
		By: meta.Principal, Reason: meta.Reason,
		Started: f.Now().UTC().Round(0), AtOnce: 1, AnyTime: request.AnyTime, Interrupt: request.Interrupt,
		Steps: []core.PatchStep{},
	}
	if request.Run {
		p.State = core.PatchRunning
	}
	_, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if err := state.CheckLevel(tx, "a patch of nodes", core.LevelDelivery); err != nil {
			return err
		}
		if state.Patches.Seq(tx, p.ID) != 0 {
			return core.Errorf(core.CodeUnavailable, "the id %s is taken: try again", p.ID)
		}
		chosen, err := f.nodesOf(tx, request)
		if err != nil {
			return err
		}
		p.Nodes = chosen
		p, _, _ = patch.AdvanceNodes(p,
			func(string) patch.Machine { return patch.Machine{Hold: "the leader begins it"} }, f.Now())
		for i := range p.Nodes {
			if n := &p.Nodes[i]; n.State == core.StepReady {
				n.Note = f.expectedWait(tx, &p, n.Node)
			}
		}
		state.Patches.Put(tx, p.ID, p)
		forgetPatches(tx)
		return nil
	})
	return p, err
}

// expectedWait says why a node of a plan would wait if the patch ran now; empty: it would not.
func (f *Feature) expectedWait(r state.Reader, p *core.Patch, node string) string {
	why := f.reasonToWait(r, p, node)
	if why == "" && !p.AnyTime {
		why, _ = closedWindow(r, node, f.Now())
	}
	if why == "" || p.State != core.PatchPlanned {
		return ""
	}
	return "it would wait: " + why
}

// nodesOf returns the nodes of a patch: the requested ones, or all that need an update.
func (f *Feature) nodesOf(r state.Reader, request *core.PatchRequest) ([]core.PatchNode, error) {
	names := slices.Compact(slices.Sorted(slices.Values(request.Nodes)))
	if len(names) == 0 {
		for name := range state.Nodes.All(r) {
			names = append(names, name)
		}
		slices.Sort(names)
	}
	var out []core.PatchNode
	for _, name := range names {
		m, is := state.Members.Get(r, name)
		if !is || m.State == core.MemberRemoved {
			if len(request.Nodes) == 0 && is {
				continue
			}
			return nil, nodes.ErrNoMember(r, name)
		}
		n := f.nodeOf(r, name, request.Vulnerability)
		if len(request.Nodes) == 0 && len(n.Fixes) == 0 && (len(n.Restart) == 0 || request.Vulnerability != "") {
			continue
		}
		out = append(out, n)
	}
	if len(out) > 0 {
		return out, nil
	}
	what := "needs a restart, or has a vulnerability that a newer package fixes"
	if request.Vulnerability != "" {
		what = "has " + request.Vulnerability + ", which a newer package fixes"
	}
	return nil, core.Errorf(core.CodeNotFound, "no known machine of a node %s", what).
		WithHint("`instar node list` shows what is known; nodes that you name are updated in any case")
}

func (f *Feature) nodeOf(r state.Reader, name, vulnerability string) core.PatchNode {
	machine, _ := state.Machines.Get(r, name)
	n := core.PatchNode{Node: name, State: core.StepReady, Since: f.Now().UTC().Round(0), Restart: machine.Restart}
	for _, v := range f.openVulnerabilities(r, &machine) {
		if len(v.Fixed) > 0 && (vulnerability == "" || v.IsCalled(vulnerability)) && len(n.Fixes) < maxFixes &&
			!slices.Contains(n.Fixes, v.ID) {
			n.Fixes = append(n.Fixes, v.ID)
		}
	}
	why, never := f.quorum(r, name)
	switch member, _ := state.Members.Get(r, name); {
	case member.Pool != "":
		n.State, n.Note = core.StepSkipped, "it is a machine of a pool, which is replaced and not updated: "+
			core.Command("patch run", member.Pool, "-derive").String()
	case machine.Timeout == 0:
		n.State, n.Note = core.StepRefused,
			"the configuration of the node has no command to update its machine; "+nodesettings.CommandHint("maintenance")
	case never:
		n.State, n.Note = core.StepRefused, why+
			". Use three voters; or drain the node with `instar node drain NODE`, and update it by hand"
	}
	return n
}

// openVulnerabilities returns the open vulnerabilities of a machine, worst first.
func (f *Feature) openVulnerabilities(r state.Reader, m *core.Machine) []core.Vulnerability {
	assessment, _ := state.Assessments.Get(r, m.Bill())
	open := vulnerabilities.DecisionsAt(r, f.Now()).Open("", assessment.Vulnerabilities)
	slices.SortStableFunc(open, func(a, b core.Vulnerability) int {
		return cmp.Compare(a.Severity.Rank(), b.Severity.Rank())
	})
	return open
}

// advanceNodes takes the next steps of a patch of nodes.
func (f *Feature) advanceNodes(ctx context.Context, id string) (wake time.Time, err error) {
	_, err = f.Engine.Update(ctx, core.VerbPatchAdvance.By(patch.Principal, ""), func(tx *state.Tx) error {
		was, err := state.Patches.Find(tx, id)
		if err != nil {
			return err
		}
		next, orders, again := patch.AdvanceNodes(was,
			func(node string) patch.Machine { return f.machine(tx, &was, node) }, f.Now())
		wake = again
		if next.State == core.PatchRunning && len(state.Ensembles(tx)) > 0 {
			wake = f.Now().Add(checkMembersEvery)
		}
		f.executeOrders(tx, &next, orders)
		interruptDrained(tx, &next)
		if !samePatch(&was, &next) {
			state.Patches.Put(tx, id, next)
		}
		return nil
	})
	return wake, err
}

// executeOrders begins and ends the drains of nodes for a patch.
func (f *Feature) executeOrders(tx *state.Tx, p *core.Patch, orders []patch.Order) {
	for _, order := range orders {
		m, is := state.Members.Get(tx, order.Node)
		if !is || m.State != core.MemberActive || (m.Drain == nil) == order.Undo {
			continue
		}
		if order.Undo && !m.Drain.IsForPatch(p.ID) {
			continue // an operator has drained the node meanwhile
		}
		m.Drain = nil
		if !order.Undo {
			m.Drain = &core.Drain{
				Since: f.Now().UTC().Round(0), By: p.By, Reason: "patch " + p.ID, Purpose: core.DrainForPatch, Patch: p.ID,
			}
		}
		state.Members.Put(tx, order.Node, m)
	}
}

// interruptDrained makes the drain for a patch stop the instances that cannot move, if the patch may do that. The drain
// may be an operator's.
func interruptDrained(tx *state.Tx, p *core.Patch) {
	for i := range p.Nodes {
		m, _ := state.Members.Get(tx, p.Nodes[i].Node)
		if p.Interrupt && p.Nodes[i].State == core.StepDraining && m.Drain != nil && !m.Drain.Interrupt {
			drain := *m.Drain
			drain.Interrupt = true
			m.Drain = &drain
			state.Members.Put(tx, m.Name, m)
		}
	}
}

// machine returns the state of a node that its step depends on.
func (f *Feature) machine(r state.Reader, p *core.Patch, node string) patch.Machine {
	m := patch.Machine{Hold: f.reasonToWait(r, p, node), Ill: unhealthyReason(r, node), Leads: node == f.Node}
	m.Machine, _ = state.Machines.Get(r, node)
	member, _ := state.Members.Get(r, node)
	m.Drained, m.Gone = member.Drain != nil, member.State != core.MemberActive
	m.Window, m.Opens = closedWindow(r, node, f.Now())
	m.Serves, m.Primaries = servicesOn(r, node), countPrimaries(r, node)
	m.Down = stoppedServices(r, p, node, m.Serves)
	if m.Drained {
		m.Runs = remainingInstances(f.State.View(), node, f.Now())
	}
	for _, v := range f.openVulnerabilities(r, &m.Machine) {
		m.Open = append(m.Open, v.ID)
	}
	sbom, made := state.SBOMs.Get(r, m.Bill())
	assessment, assessed := state.Assessments.Get(r, m.Bill())
	m.Known = m.Packages == "" || assessed && assessment.Bill == sbom.Document || made && sbom.Failure != ""
	return m
}

// servicesOn returns the services that have a healthy instance on a node, sorted.
func servicesOn(r state.Reader, node string) (names []string) {
	standings := state.StandingsOf(r)
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		status, _ := standings.Of(&inst)
		if inst.Run == "" && inst.Desired == core.DesiredRun && status.Healthy && !isUnready(r, inst.Service) {
			names = append(names, inst.Service)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stoppedServices returns the services that a node served before a patch, and that have neither returned nor moved.
func stoppedServices(r state.Reader, p *core.Patch, node string, serves []string) (names []string) {
	at := slices.IndexFunc(p.Nodes, func(n core.PatchNode) bool { return n.Node == node })
	if at < 0 {
		return nil
	}

	for _, name := range p.Nodes[at].Served {
		svc, exists := state.Services.Get(r, name)
		if !exists || slices.Contains(serves, name) {
			continue
		}
		revision, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		isDown := svc.Count > 0 && (state.ServingOf(r, &svc).Healthy == 0 || isUnready(r, name))
		if revision.Spec.EveryNode || isDown {
			names = append(names, name)
		}
	}
	return names
}

// quorum is planning.Quorum with the current voters.
func (f *Feature) quorum(r state.Reader, node string) (why string, never bool) {
	voting, err := f.Voters()
	if err != nil {
		return "the voters of the cluster are not known: " + err.Error(), false
	}
	return planning.Quorum(r, voting, node)
}

// reasonToWait returns why a node cannot be taken out of service now; empty: it can.
func (f *Feature) reasonToWait(r state.Reader, p *core.Patch, node string) string {
	if why, _ := f.quorum(r, node); why != "" {
		return why
	}
	if name := planning.ShuttingDown(r); name != "" {
		return "node " + name + " shuts down"
	}
	for name, status := range state.NodeStatuses.All(r) {
		if m, is := state.Members.Get(r, name); is && m.State == core.MemberActive && name != node &&
			status.State != core.NodeReady {
			return fmt.Sprintf("node %s is %s", name, status.Text())
		}
	}
	for id, other := range state.Patches.All(r) {
		if at := slices.IndexFunc(other.Nodes,
			func(n core.PatchNode) bool { return n.State.OutOfService() }); at >= 0 && id != p.ID {
			return fmt.Sprintf("patch %s has node %s out of service", id, other.Nodes[at].Node)
		}
	}
	if reason := planning.Alone(r, node); reason != "" && !p.Interrupt {
		return reason + ". To continue anyway: instar patch run " + p.ID + " -interrupt"
	}
	return planning.NeededByEnsemble(r, node)
}

// unhealthyReason returns why a node is not healthy; empty: it is.
func unhealthyReason(r state.Reader, name string) string {
	if status, _ := state.NodeStatuses.Get(r, name); status.State != "" && status.State != core.NodeReady {
		return "the node is " + status.Text()
	}
	node, _ := state.Nodes.Get(r, name)
	for i := range node.Targets {
		if t := &node.Targets[i]; !t.Healthy {
			return fmt.Sprintf("the %s target %s/%s of the node is not healthy: %s", t.Kind, t.Driver, t.Name, t.Reason)
		}
	}
	return ""
}

// closedWindow returns a text about a service whose instances on a node cannot be moved now, and when they can; empty:
// all can.
func closedWindow(r state.Reader, node string, now time.Time) (why string, opens time.Time) {
	for _, inst := range state.Instances.By(r, state.ByNode, node) {
		p, _ := state.Patchings.Get(r, inst.Service)
		if is, begins := patch.InWindow(p.Spec.Windows, now); !is && why == "" {
			why, opens = "instances of service "+inst.Service+" can be moved only in its maintenance windows", begins
		}
	}
	return why, opens
}

// remainingInstances describes the remaining instances on a draining node; empty: it has none.
func remainingInstances(r *state.View, node string, now time.Time) string {
	drained, err := nodes.Drained(r, node, now)
	if err != nil || len(drained.Left) == 0 {
		return ""
	}
	left := &drained.Left[max(0, slices.IndexFunc(drained.Left, func(l core.DrainLeft) bool { return l.Pinned == "" }))]
	switch {
	case left.Instances == 0:
		return "service " + left.Service + " waits for " + left.Waiting
	case left.Ending == left.Instances, left.Pinned != "" && drained.Drain != nil && drained.Drain.Interrupt:
		return "instances of service " + left.Service + " are being stopped"
	case state.EnsembleOf(r, left.Service) != nil:
		return "service " + left.Service + " waits for " + cmp.Or(left.Waiting, "its turn")
	case left.Waiting != "":
		return "instances of service " + left.Service + " are being replaced on other nodes: " + left.Waiting
	}
	return "instances of service " + left.Service + " are being replaced on other nodes"
}
