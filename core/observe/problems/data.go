package problems

import (
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
)

// volumeRisks returns the problems with the sources of volumes, and the services that a drain has stopped.
func volumeRisks(v *state.View) (out []core.Risk) {
	for name, node := range state.Nodes.All(v) {
		for _, p := range node.VolumeProblems {
			service, _, _ := strings.Cut(p.Volume, "/")
			out = append(out, about(p.Volume, serviceRisk(service, core.ProblemVolumeSource, core.SeverityCritical,
				core.Hintf("its instance on node %s goes on running with the directory that it has started with", name),
				"volume %s: %s", p.Volume, p.Message)))
		}
	}
	for _, inst := range state.UnmountedInstances(v) {
		out = append(out, about(inst.ID, serviceRisk(inst.Service, core.ProblemVolumeSource, core.SeverityCritical,
			core.Hintf("%s", state.UnmountedAdvice),
			"instance %s has not mounted its volumes: no backup or successor gets its data", inst.ID)))
	}
	users := planning.SourceUsers(v)
	for i := range users {
		for j := range users[:i] {
			a, b := &users[j], &users[i]
			if (a.Volume.IsExclusive() || b.Volume.IsExclusive()) && planning.ShareFiles(v, a, b) {
				out = append(out, about(b.ID(), risk(core.ProblemVolumeSource, core.SeverityWarning,
					core.Hintf("give each its own source, or set shared or read_only in both"),
					"the sources of the volumes %s (%s) and %s (%s) overlap", a.ID(), a.Volume.Source, b.ID(), b.Volume.Source)))
			}
		}
	}
	for name, svc := range state.Services.All(v) {
		if node := state.InterruptedAt(v, name); node != "" && svc.Count > 0 && state.VolumesAtRest(v, name) {
			out = append(out, serviceRisk(name, core.ProblemWaitsForNode, core.SeverityWarning,
				core.Hintf("it starts when the drain ends: %s", core.Command("node drain", "-undo", node)),
				"service %s is stopped: its data is on node %s, which is drained", name, node))
		}
	}
	return out
}

// snapshotRisks returns the reasons why scheduled snapshots would not be enough for a restore.
func snapshotRisks(v *state.View) (out []core.Risk) {
	places := map[string]core.Schedule{}
	for name, schedule := range state.Schedules.All(v) {
		if other, shared := places[schedule.Place()]; shared &&
			(other.Keep+schedule.Keep > 0 || other.KeepFor+schedule.KeepFor > 0) {
			out = append(out, risk(core.ProblemSnapshots, core.SeverityWarning,
				core.Hintf("give each schedule its own directory, or its own prefix in the bucket"),
				"the snapshot schedules %s and %s have the same place, so the longer retention applies to both", other.Name, name))
		}
		places[schedule.Place()] = schedule
		if f := schedule.Failing; f != nil {
			hint := core.Hintf("`%s` shows the latest snapshot", core.Command("snapshot schedule list"))
			if schedule.Volumes {
				hint = core.Hintf("%s; for a volume that you save in another way, set the schedule again with "+
					"-accept-missing SERVICE/VOLUME", hint)
			}
			out = append(out, about(name, risk(core.ProblemSnapshots, core.SeverityWarning, hint,
				"the snapshot schedule %s fails since %s: %s", name, f.Since.Format("2006-01-02 15:04:05 MST"), f.Error)))
		}
	}
	if _, there := state.RecoveryKeys.Get(v, core.RecoveryKeyObject); there || len(places) == 0 {
		return out
	}
	for range state.Secrets.All(v) {
		return append(out, risk(core.ProblemSnapshots, core.SeverityWarning,
			core.Hintf("%s > recovery.key", core.Command("secret recovery-key")),
			"secrets cannot be restored from the scheduled snapshots: the cluster has no recovery key"))
	}
	return out
}

// recoveryRisks returns what a restore has left for an operator: lost secrets, unknown instances and paused sources.
func recoveryRisks(v *state.View, lostSecrets []string) (out []core.Risk) {
	for _, name := range lostSecrets {
		out = append(out, about(name, risk(core.ProblemSecretLost, core.SeverityCritical,
			core.Hintf("%s, or set it again: %s < FILE", core.Command("secret recover", "SNAPSHOT", "-recovery-key", "FILE"),
				core.Command("secret set", name)),
			"secret %s is lost: its key is missing, so no instance that uses it can start", name)))
	}
	byService := map[string][]string{}
	for _, f := range findings.Unknown(v) {
		byService[f.Service] = append(byService[f.Service], f.Instance+" on "+f.Node)
	}
	for _, service := range slices.Sorted(maps.Keys(byService)) {
		out = append(out, serviceRisk(service, core.ProblemUnknownInstances, core.SeverityWarning,
			core.Hintf("to stop all unknown instances: %s", findings.StopUnknownCommand),
			"service %s has running instances that are unknown since a restore: %s", service, listSome(byService[service])))
	}
	if state.IsIsolated(v) {
		out = append(out, risk(core.ProblemIsolated, core.SeverityWarning,
			core.Hintf("unless this is a trial: %s", core.Command("backup resume")),
			"audit streams, notifications, renewals of certificates, Git sources and schedules of snapshots are paused "+
				"since a restore"))
	}
	for _, name := range findings.PausedSources(v) {
		out = append(out, about(name, risk(core.ProblemSourcePaused, core.SeverityWarning,
			core.Hintf("to apply its branch again: %s", core.Command("source resume", name)),
			"source %s is paused since a restore", name)))
	}
	return out
}

// volumeSnapshotRisks returns a risk if the latest snapshot of a service's volumes has failed.
func volumeSnapshotRisks(v *state.View, service string) []core.Risk {
	var latest core.VolumeSnapshot
	for _, s := range state.SnapshotsInOrder(v, service) {
		if !s.Abandoned && !s.Ended.IsZero() {
			latest = s
		}
	}
	if latest.State != core.VolumeFailed || !hasVolumes(v, service) {
		return nil
	}
	r := serviceRisk(service, core.ProblemVolumeSnapshot, core.SeverityWarning,
		core.Hintf("remove the cause, then: %s", core.Command("volume snapshot", service)),
		"service %s: the latest snapshot of its volumes has failed: %s", service, latest.Failure)
	r.Since = latest.Ended
	return []core.Risk{r}
}
