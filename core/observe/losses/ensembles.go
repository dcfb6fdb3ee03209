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
	left, election := 0, ""
	for _, m := range state.EnsembleMembers(l.View, e) {
		switch {
		case m.Node == l.node && m.Primary:
			lost, election = append(lost, m.Service), ", once it has elected another primary"
		case m.Node == l.node:
			lost = append(lost, m.Service)
		case m.Ready && l.survives(m.Node):
			left++
		}
	}

	severity, hint := core.SeverityNotice, "whether it loses writes depends on the settings of its replication"
	switch {
	case len(lost) == 0:
		return nil
	case len(lost) > 1:
		severity, hint = core.SeverityWarning, "move one to a node without a member: instar volume move "+lost[1]+" -to NODE"
	case e.Size < 3:
		hint = "only an ensemble of 3 or more has a majority without one member"
	case left < state.Majority(e):
		hint = "`instar status " + e.Name + "` says why other members are not ready"
	}

	if left < state.Majority(e) {
		return finding(core.SeverityCritical, hint,
			"ensemble %s would lose %s, and have no majority: %d of %d members would be ready",
			e.Name, english.And(lost), left, e.Size)
	}
	return finding(severity, hint, "ensemble %s would lose %s, and go on with %d of %d members%s",
		e.Name, english.And(lost), left, e.Size, election)
}
