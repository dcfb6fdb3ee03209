package problems

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// lostWriteRisks returns a warning for each service and failover whose loss no operator has accepted. The loss of an
// operator's own failover is a notice while its node is down.
func lostWriteRisks(v *state.View) (out []core.Risk) {
	named := map[string]bool{}
	add := func(service string, loss *core.VolumeLoss, severity core.Severity, hint core.Hint) {
		r := serviceRisk(service, core.ProblemWritesLost, severity, hint,
			"service %s has failed over from %s to %s, and lost %s", service, loss.From, loss.To, loss.Text())
		r.Node, r.Subject, r.Since = loss.From, loss.Move, loss.Ended
		if !named[r.Key()] {
			out, named[r.Key()] = append(out, r), true
		}
	}

	for _, vol := range state.Volumes.All(v) {
		if !vol.Exists() {
			continue
		}
		for _, loss := range vol.Losses() {
			add(vol.Service, &loss, core.SeverityWarning,
				core.Hintf("%s. To go on without them: `%s`",
					whereWritesAre(v, &loss), core.Command("volume accept-loss", vol.Service)))
		}
	}

	for _, m := range state.VolumeMoves.All(v) {
		isAccepted := m.State == core.VolumeMoved && m.Failover != nil && m.Failover.Confirmed
		if isAccepted && !isAnswering(v, m.From) && isAbandonedBy(v, &m) {
			loss := core.VolumeLoss{Move: m.Name, From: m.From, To: m.To, Ended: m.Ended, Failover: *m.Failover}
			add(m.Service, &loss, core.SeverityNotice,
				core.Hintf("an operator has accepted that; they are on the disk of %s", m.From))
		}
	}
	return out
}

// isAbandonedBy reports whether the former node of a failover is a member that has not returned since.
func isAbandonedBy(v *state.View, m *core.VolumeMove) bool {
	for _, s := range state.VolumeSnapshots.By(v, state.ByService, m.Service) {
		if s.State == core.VolumeAbandoned && s.Node == m.From {
			return !isGone(v, m.From)
		}
	}
	return false
}

func whereWritesAre(v *state.View, loss *core.VolumeLoss) core.Hint {
	s, exists := state.VolumeSnapshots.Get(v, loss.Snapshot)
	s = state.WithLoss(v, s)
	switch {
	case loss.Snapshot == "" || isGone(v, loss.From):
		return core.Hintf("they are only on the disk of %s, which was removed from the cluster", loss.From)
	case !exists || s.State == core.VolumeRemoving:
		return core.Hintf("they were in snapshot %s, which was removed", loss.Snapshot)
	case s.State == core.VolumeAbandoned && isAnswering(v, s.Node):
		return core.Hintf("they are on the disk of %s, which keeps them as snapshot %s when it can write there",
			s.Node, s.Name)
	case s.State == core.VolumeAbandoned:
		return core.Hintf("they are on the disk of %s, which keeps them as snapshot %s when it returns", s.Node, s.Name)
	case s.State == core.VolumeSaved:
		return core.Hintf("they are in snapshot %s on %s; `%s` brings them back, and sets all later writes aside",
			s.Name, s.Node, core.Command("volume restore", s.Service, s.Name))
	}
	return core.Hintf("node %s does not have them: %s", s.Node, s.Failure)
}
