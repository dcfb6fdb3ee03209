package repository

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// chooseParts returns the parts of a backup that a request restores. Sources are first, and parents before what is in
// them. A source is the directory that its volume has now: an index must not decide where a node writes.
func chooseParts(r state.Reader, b *core.Backup, service string, want *core.BackupRestoreRequest) []core.BackupPart {
	var sources, managed []core.BackupPart
	for _, part := range b.Parts {
		isNamed := slices.Contains(part.Volumes, want.Volume)
		if part.Service != service || len(part.Volumes) == 0 || want.Volume != "" && !isNamed {
			continue
		}
		if isNamed {
			part.Volumes = []string{want.Volume}
		}
		if part.IsManaged() {
			managed = append(managed, part)
			continue
		}

		current, isDeclared := state.SourceVolume(r, service, part.Volumes[0])
		isWritable := filepath.IsAbs(current.Source) && !current.ReadOnly && cmp.Or(want.As, service) == service
		isWanted := isDeclared || state.Services.Seq(r, service) == 0
		if isWritable && (isNamed || isWanted && !want.IfMissing) {
			part.Source = current.Source
			sources = append(sources, part)
		}
	}

	slices.SortStableFunc(sources, func(a, b core.BackupPart) int { return cmp.Compare(a.Source, b.Source) })
	var outermost []core.BackupPart
	for _, part := range sources {
		current, _ := state.SourceVolume(r, service, part.Volumes[0])
		vol, _ := state.Volumes.Get(r, current.ID(service))
		needsNode := current.StaysOnNode() && state.Nodes.Seq(r, vol.Node) == 0
		contains := func(p core.BackupPart) bool { return core.ContainsSource(p.Source, part.Source) }
		if needsNode || !slices.ContainsFunc(outermost, contains) {
			outermost = append(outermost, part)
		}
	}
	return slices.Concat(outermost, declaredFirst(r, cmp.Or(want.As, service), managed))
}

// declaredFirst puts the parts with unused volumes last. Their failure does not undo the others.
func declaredFirst(r state.Reader, service string, parts []core.BackupPart) []core.BackupPart {
	var used, unused []core.BackupPart
	for _, part := range parts {
		isInPart := func(v core.VolumeSpec) bool { return slices.Contains(part.Volumes, v.Name) }
		if slices.ContainsFunc(state.DeclaredVolumes(r, service), isInPart) {
			used = append(used, part)
		} else {
			unused = append(unused, part)
		}
	}
	return append(used, unused...)
}

// planSource is planFetch for a source.
func planSource(r state.Reader, t *core.BackupTransfer, want *core.BackupRestoreRequest) (err error) {
	// The level of a cluster that was just restored from an older backup may not have risen yet.
	for name, node := range state.Nodes.All(r) {
		if node.Level < core.LevelVerified && !state.IsRemoved(r, name) {
			err = state.CheckLevel(r, "the restore of a directory", core.LevelVerified)
		}
	}
	if err != nil {
		return err
	}

	// Another service may have taken over the directory of an unused volume.
	current, isDeclared := state.SourceVolume(r, t.Service, t.Volumes[0])
	t.IfEmpty = want.KeepDirectories || t.IfMissing && !isDeclared

	asked := want.Node
	if !current.StaysOnNode() {
		asked = cmp.Or(asked, nodeOfSharedSource(r, t))
	}
	for _, peer := range planning.LocalPeers(r, t.Service, state.ServingSpec(r, t.Service)) {
		if state.Nodes.Seq(r, peer.Node) != 0 {
			asked = peer.Node
		}
	}
	t.Node, err = chooseNode(r, t, asked)
	if err != nil {
		return err
	}

	if others := state.SourceRestores(r, t.Service, current); len(others) > 0 {
		job, _ := state.BackupJobs.Get(r, others[0].Job)
		return errRunning(&job)
	}
	for _, user := range state.SourceUsers(r, &t.BackupPart) {
		if err := checkCanEnd(r, &user); err != nil {
			return err
		}
		if err := checkMayInterrupt(r, &user); err != nil && !t.IfMissing {
			return err
		}
	}
	return nil
}

// nodeOfSharedSource returns the node where the service uses a source, at best the one that has saved it; empty: none.
func nodeOfSharedSource(r state.Reader, t *core.BackupTransfer) string {
	var nodes []string
	for _, user := range state.SourceUsers(r, &t.BackupPart) {
		if user.Service == t.Service {
			nodes = append(nodes, user.Node)
		}
	}

	switch {
	case len(nodes) > 0 && !slices.Contains(nodes, t.Node):
		return nodes[0]
	case state.WhyUnavailable(r, t.Node, core.NodeUnreachable) == "":
		return t.Node
	}
	return ""
}

// checkCanEnd refuses to wait for the end of an instance that no driver can end.
func checkCanEnd(r state.Reader, inst *core.Instance) error {
	node, isKnown := state.Nodes.Get(r, inst.Node)
	answers := func(t core.Target) bool {
		isIts := t.Kind == core.DriverCompute && t.Driver == inst.Driver && t.Name == inst.Target
		return isIts && (t.Healthy || t.IsStarting())
	}
	if !isKnown || inst.Waits || slices.ContainsFunc(node.Targets, answers) {
		return nil
	}

	return core.Errorf(core.CodeConflict, "node %s has no healthy target %s/%s, so instance %s may still use the data",
		inst.Node, inst.Driver, inst.Target, inst.ID).WithHint("add or repair that target, and restore again")
}

func checkMayInterrupt(r state.Reader, inst *core.Instance) error {
	if inst.Run != "" {
		return core.Errorf(core.CodeConflict, "task %s uses the data", inst.Run).
			WithHint("wait for its end, or cancel it with `instar task cancel SERVICE TASK`")
	}

	// A rollback may need the earlier data.
	rollout, isRunning := state.Rollouts.Get(r, state.CurrentRollout(r, inst.Service))
	if isRunning && rollout.Phase != core.RolloutRollingBack {
		return core.Errorf(core.CodeConflict, "rollout %s is in progress, and its instances use the data", rollout.ID()).
			WithHint("wait for its end: %s", core.Command("rollout watch", rollout.ID()))
	}
	return nil
}

// freeSource stops the users of a source. When they are gone, it gives the volume its node. No other instance starts
// meanwhile: see state.ReplacedSource.
func freeSource(tx *state.Tx, t *core.BackupTransfer, now time.Time) error {
	users := slices.DeleteFunc(state.SourceUsers(tx, &t.BackupPart), func(inst core.Instance) bool { return inst.Waits })
	if isKept := t.Snapshot == ""; !isKept && len(users) > 0 {
		for _, user := range users {
			if user.Run == "" && user.Desired == core.DesiredRun && !user.Interrupted {
				user.Interrupted = true
				user.AskReplacement(t.Source + " gets the data of a backup")
				state.Instances.Put(tx, user.ID, user)
			}
		}
		return core.Errorf(core.CodeUnavailable, "instance %s still uses %s", users[0].ID, t.Source)
	}

	current, _ := state.SourceVolume(tx, t.Service, t.Volumes[0])
	vol, _ := state.Volumes.Get(tx, current.ID(t.Service))
	switch {
	case current.Source != t.Source:
		return failed(t.Source + " is not the directory of the volume any more")
	case !current.StaysOnNode(), vol.Exists() && vol.Node == t.Node:
		return nil
	case !vol.Exists():
		vol = core.Volume{
			Format: core.Format, Service: t.Service, Name: current.Name, Source: t.Source, Path: current.Path,
			Number: vol.Removed, Removed: vol.Removed, Created: now.UTC().Round(0), Adopts: state.PastAdoption(&vol),
		}
	case state.Nodes.Seq(tx, vol.Node) != 0:
		return failed("the volume is on node " + vol.Node + " now")
	}

	// The other writers of a local source have lost their node, too.
	peers := planning.LocalPeers(tx, t.Service, state.ServingSpec(tx, t.Service))
	peers = slices.DeleteFunc(peers, func(peer core.Volume) bool {
		return state.Nodes.Seq(tx, peer.Node) != 0 || !core.ContainsSource(t.Source, peer.Source)
	})
	for _, vol := range append(peers, vol) {
		vol.Node, vol.Number, vol.Restored = t.Node, vol.Number+1, true
		state.Volumes.Put(tx, vol.ID(), vol)
	}
	return nil
}

// clearBackoff lets the services of a source start at once. Their instances have failed with other data, or none.
func clearBackoff(tx *state.Tx, source string) {
	overlaps := func(v core.VolumeSpec) bool { return core.SourcesOverlap(v.Source, source) }
	for name, svc := range state.Services.All(tx) {
		if svc.Backoff != nil && slices.ContainsFunc(state.DeclaredSources(tx, name), overlaps) {
			svc.Backoff = nil
			state.Services.Put(tx, name, svc)
		}
	}
}

// fetchesAhead reports whether a job restores a source or an ensemble. Then it replaces nothing before all its data is
// fetched.
func fetchesAhead(r state.Reader, job *core.BackupJob) bool {
	needsOthers := func(t core.BackupTransfer) bool { return t.Source != "" || isOfMember(job, &t) }
	return job.Action == core.BackupRestore && slices.ContainsFunc(transfersOf(r, job.Name), needsOthers)
}

// fetchAhead fetches all data of such a job.
func (r *runner) fetchAhead(ctx context.Context, job *core.BackupJob) error {
	if !fetchesAhead(r.State.View(), job) {
		return nil
	}

	before := []core.TransferState{
		core.TransferWaiting, core.TransferChecking, core.TransferStopping, core.TransferFetching,
	}
	isFetched := func(s core.TransferState) bool { return !slices.Contains(before, s) }
	return r.followAll(ctx, job, isFetched)
}

func hasFailedTransfer(r state.Reader, job *core.BackupJob) bool {
	return slices.ContainsFunc(transfersOf(r, job.Name), func(t core.BackupTransfer) bool { return t.Failure != "" })
}
