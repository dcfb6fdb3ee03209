package problems

import (
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// catchUpTime is how long a member that has just started may be behind without a warning.
const catchUpTime = 30 * time.Second

// ensembleRisks returns the problems of the ensembles that should serve.
func ensembleRisks(v *state.View, now time.Time) (out []core.Risk) {
	shouldServe := func(member string) bool {
		svc, _ := state.Services.Get(v, member)
		return svc.Count > 0 && svc.Active > 0 && !svc.Deleting
	}

	for _, e := range state.Ensembles(v) {
		if slices.ContainsFunc(e.Members(), shouldServe) {
			out = slices.Concat(out, readinessRisks(v, e, now), togetherRisks(v, e))
		}
	}
	return out
}

func readinessRisks(v *state.View, e *core.EnsembleSpec, now time.Time) (out []core.Risk) {
	lagging := slices.DeleteFunc(state.EnsembleMembers(v, e), func(m state.EnsembleMember) bool { return m.Ready })
	ready := e.Size - len(lagging)
	if state.LacksPrimary(v, e) {
		out = append(out, serviceRisk(e.Name, core.ProblemEnsembleNoPrimary, core.SeverityCritical,
			core.Hintf("its members elect one themselves; if that lasts: %s", core.Command("logs", e.Name)),
			"ensemble %s has no primary", e.Name))
	}

	for _, m := range lagging {
		severity := criticalIf(!state.IsEnsembleUp(v, e, nil))
		if len(lagging) == 1 && hasItsTurn(v, &m, now) {
			severity = core.SeverityNotice
		}

		var hint core.Hint
		if m.Status.Healthy {
			hint = core.Command("logs", m.Service).Hint()
		}
		if membership := state.MembershipOf(v, m.Service); membership != nil {
			m.NotReady = membership.Reason
		}
		out = append(out, serviceRisk(m.Service, core.ProblemEnsembleNotReady, severity, hint,
			"ensemble %s has %d of %d members ready; %s is not: %s", e.Name, ready, e.Size, m.Service, m.NotReady))
	}
	return out
}

// hasItsTurn reports whether a member is not ready because it is being replaced as planned.
func hasItsTurn(v *state.View, m *state.EnsembleMember, now time.Time) bool {
	svc, _ := state.Services.Get(v, m.Service)
	isStuck := svc.Count == 0 || svc.Backoff != nil || svc.Unplaced != nil || state.HeldByRestore(v, m.Service) != ""
	if isStuck || state.WhyUnavailable(v, m.Node, core.NodeUnreachable) != "" {
		return false
	}

	isNew := min(now.Sub(m.Instance.Created), now.Sub(m.Instance.Started)) < catchUpTime && m.Status.ReadyUntil.IsZero()
	return m.Instance.ID == "" || m.Instance.Desired != core.DesiredRun || isNew
}

func togetherRisks(v *state.View, e *core.EnsembleSpec) (out []core.Risk) {
	on := map[string][]string{}
	for _, m := range state.EnsembleMembers(v, e) {
		on[m.Node] = append(on[m.Node], m.Service)
	}

	severity := core.SeverityWarning
	if e.AllowTogether {
		severity = core.SeverityNotice
	}
	for _, node := range slices.Sorted(maps.Keys(on)) {
		if members := on[node]; node != "" && len(members) > 1 {
			out = append(out, about(node, serviceRisk(e.Name, core.ProblemEnsembleTogether, severity,
				core.Hintf("when there is a node without a member: %s", core.Command("volume move", members[1], "-to", "NODE")),
				"ensemble %s has %s on one node, %s", e.Name, english.And(members), node)))
		}
	}
	return out
}

// refillHint says how a member that has lost its node gets the data of the others. It is empty if none of them is
// ready, because an empty member would not help then, and for other services.
func refillHint(v *state.View, service string) core.Hint {
	isReady := func(m state.EnsembleMember) bool { return m.Ready }
	if !slices.ContainsFunc(state.EnsembleMembers(v, state.EnsembleOf(v, service)), isReady) {
		return core.Hint{}
	}

	var commands []core.Hint
	for _, vol := range state.DesiredVolumes(v, service) {
		commands = append(commands, core.Hintf("`%s`", core.Command("volume remove", vol.ID())))
	}
	return core.Hintf("start it empty on a node without a member, where the others fill it: %s",
		core.JoinHints(commands, ", "))
}

// isCovered reports whether a caller does without a member that is down: it is a member, too, or the ensemble is up.
func isCovered(v *state.View, caller, callee string) bool {
	return slices.Contains(state.EnsembleOf(v, callee).Members(), caller) ||
		state.CanDoWithout(v, state.Needs(state.ServingSpec(v, caller)), callee, nil)
}
