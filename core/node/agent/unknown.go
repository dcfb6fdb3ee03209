package agent

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
	"github.com/instarhq/instar/sdk"
)

// reportUnknown keeps one finding for each running instance of an earlier generation that the store does not have, also
// after the recovery has ended. before is the view from before the driver was asked: an instance that it has is not
// unknown, but has just ended.
func (c *computeTarget) reportUnknown(before *state.View, listed map[string]sdk.Instance) {
	a := c.agent
	view := a.view()
	for _, inst := range listed {
		id := core.FindingID(a.cfg.Node, c.key.driver, c.key.name, inst.ID)
		isKnown := state.Instances.Seq(before, inst.ID) != 0 || state.Instances.Seq(view, inst.ID) != 0
		found, _ := state.Findings.Get(view, id)
		if isKnown || found.Class == core.ClassUnknown || !isAlive(&inst) || inst.Cluster != a.cfg.Cluster ||
			inst.Generation == a.cfg.Generation {
			continue
		}
		f := core.Finding{
			Format: core.Format, Node: a.cfg.Node, Driver: c.key.driver, Target: c.key.name, Instance: inst.ID,
			Service:  inst.Service,
			Revision: core.Digest(inst.RevisionDigest), Generation: inst.Generation, Addresses: inst.Addresses,
			Class: core.ClassUnknown, Detail: "it was found after the approval of the recovery", Found: time.Now().UTC(),
		}
		a.reporter.Report(report.Observation{Kind: core.KindFinding, ID: id, Size: len(jsonOf(f)), Write: func(tx *state.Tx) {
			old, _ := state.Findings.Get(tx, id)
			if old.Class != core.ClassUnknown && !state.IsFrozen(tx) && findings.MayReport(tx, &f) {
				state.Findings.Put(tx, id, f)
			}
		}})
	}
	for id, f := range state.Findings.By(before, state.ByNode, a.cfg.Node) {
		inst, exists := listed[f.Instance]
		isHere := f.Class == core.ClassUnknown && (targetKey{f.Driver, f.Target}) == c.key
		// which removes what an ended instance leaves
		awaitsDestroy := exists && (f.Destroy || state.CurrentRecovery(view).DestroyUnknown)
		if isHere && !isAlive(&inst) && !awaitsDestroy {
			a.retract(core.KindFinding, id, func(tx *state.Tx) { state.Findings.Delete(tx, id) })
		}
	}
}

// isUnknown reports whether an instance of this target has a finding of the class unknown.
func (c *computeTarget) isUnknown(instance string) bool {
	f, _ := state.Findings.Get(c.agent.view(),
		core.FindingID(c.agent.cfg.Node, c.key.driver, c.key.name, instance))
	return f.Class == core.ClassUnknown
}

// unknownGrace returns the grace period of an unknown instance. Its revision is not known, so that of its service is
// the best guess.
func unknownGrace(view *state.View, service string) time.Duration {
	svc, _ := state.Services.Get(view, service)
	revision, _ := state.Revisions.Get(view, core.RevisionID(service, svc.Revision))
	return max(orphanGrace, revision.Spec.Grace.Std())
}
