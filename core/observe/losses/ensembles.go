package losses

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (l *loss) ofEnsembles() (out []core.Risk) {
	for _, e := range state.Ensembles(l.View) {
		for _, risk := range l.ofEnsemble(e) {
			risk.Service = e.Name
			out = append(out, risk)
		}
	}
	return out
}

// ofEnsemble assumes that the engine needs a majority. It promises no writes: instar does not know how they replicate.
func (l *loss) ofEnsemble(e *core.EnsembleSpec) []core.Risk {
	var lost []string
	left, hasPrimary := 0, false
	for _, m := range state.EnsembleMembers(l.View, e) {
		switch {
		case m.Node == l.node && m.Primary:
			lost, hasPrimary = append(lost, m.Service), true
		case m.Node == l.node:
			lost = append(lost, m.Service)
		case m.Ready && l.survives(m.Node):
			left++
		}
	}

	severity, hint := core.SeverityNotice, core.Hintf("whether it loses writes depends on the settings of its replication")
	switch {
	case len(lost) == 0:
		return nil
	case len(lost) > 1:
		severity, hint = core.SeverityWarning,
			core.Hintf("move one to a node without a member: %s", core.Command("volume move", lost[1], "-to", "NODE"))
	case e.Size < 3:
		hint = core.Hintf("only an ensemble of 3 or more has a majority without one member")
	case left < state.Majority(e):
		hint = core.Hintf("`%s` says why other members are not ready", core.Command("status", e.Name))
	}

	if left < state.Majority(e) {
		return costing(pause(core.LosesUnknownData), finding(core.LossMajority, core.SeverityCritical, hint,
			"ensemble %s would lose %s, and have no majority: %d of %d members would be ready",
			e.Name, english.And(lost), left, e.Size))
	}

	election := ""
	if hasPrimary {
		election = ", once it has elected another primary"
	}
	return costing(core.Loss{Pauses: hasPrimary, Data: core.LosesUnknownData},
		finding(core.LossMember, severity, hint, "ensemble %s would lose %s, and go on with %d of %d members%s",
			e.Name, english.And(lost), left, e.Size, election))
}
