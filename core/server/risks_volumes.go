package server

import (
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// volumeRisks returns the problems with the sources of volumes, and the services that a drain has stopped.
func volumeRisks(v *state.View) (out []core.Risk) {
	for name, node := range state.Nodes.All(v) {
		for _, p := range node.VolumeProblems {
			out = append(out, risk(core.SeverityCritical, "its instance on node "+name+" goes on running with the directory that it has started with",
				"volume %s: %s", p.Volume, p.Message))
		}
	}
	users := planning.SourceUsers(v)
	for i := range users {
		for j := range users[:i] {
			a, b := &users[j], &users[i]
			if (a.Volume.IsExclusive() || b.Volume.IsExclusive()) && planning.ShareFiles(v, a, b) {
				out = append(out, risk(core.SeverityWarning, "give each its own source, or set shared or read_only in both",
					"the sources of the volumes %s (%s) and %s (%s) overlap", a.ID(), a.Volume.Source, b.ID(), b.Volume.Source))
			}
		}
	}
	for name, svc := range state.Services.All(v) {
		if node := state.InterruptedAt(v, name); node != "" && svc.Count > 0 && state.VolumesAtRest(v, name) {
			out = append(out, risk(core.SeverityWarning, "it starts when the drain ends: instar node drain -undo "+node,
				"service %s is stopped: its data is on node %s, which is drained", name, node))
		}
	}
	return out
}
