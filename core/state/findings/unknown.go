package findings

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/targets"
)

// StopUnknownCommand is the command that stops unknown instances, before or after the approval.
var StopUnknownCommand = core.Command("recovery approve", "-destroy-unknown")

// IsUnknownRunning reports whether a finding is that of a running instance that the state does not have, on a node of
// the cluster or at a shared target.
func IsUnknownRunning(r state.Reader, f *core.Finding) bool {
	if f.Class != core.ClassUnknown || f.Ended {
		return false
	}
	if _, shared := targets.ComputeLease(r, f.Driver, f.Target); shared {
		return true
	}
	member, _ := state.Members.Get(r, f.Node)
	return member.State != core.MemberRemoved && state.Nodes.Seq(r, f.Node) != 0
}

// Unknown returns the findings of the running instances that the state does not have. They outlast the recovery.
func Unknown(r state.Reader) (found []core.Finding) {
	for _, f := range state.Findings.All(r) {
		if IsUnknownRunning(r, &f) {
			found = append(found, f)
		}
	}
	return found
}

// FindUnknownOf returns a running unknown instance of a service. Tasks do not count.
func FindUnknownOf(r state.Reader, service string) (core.Finding, bool) {
	for _, f := range state.Findings.By(r, state.ByService, service) {
		if IsUnknownRunning(r, &f) && !core.IsTaskInstance(service, f.Instance) {
			return f, true
		}
	}
	return core.Finding{}, false
}

// PausedSources returns the names of the Git sources that a restore has paused.
func PausedSources(r state.Reader) (names []string) {
	for name, source := range state.Sources.All(r) {
		if source.IsPausedByRestore() {
			names = append(names, name)
		}
	}
	return names
}
