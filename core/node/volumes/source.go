package volumes

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Admission compares the sources of volumes as they are written. Only the node sees symbolic links and file systems, so
// it checks these before each start, and records what it has found (volumes.Use).

// checkSourcesEvery is the interval at which the sources of running instances are checked.
const checkSourcesEvery = 5 * time.Second

// checkMissingEvery is that interval while the directory of a volume is missing.
const checkMissingEvery = 100 * time.Millisecond

// useSource returns the source of a volume for a new instance: a directory of the node with symbolic links resolved, or
// a volume of the container engine.
func (n *Node) useSource(ctx context.Context, view *state.View, service string, v *core.VolumeSpec) (string, error) {
	if err := cmp.Or(checkNoRestore(view, service, v), n.checkRestoredSite(view, v.Source)); err != nil {
		return "", err
	}

	if err := n.createSource(view, service, v); err != nil {
		return "", err
	}
	use, err := resolveSource(view, service, v)
	if err == nil {
		err = n.checkAllowed(use)
	}
	if err != nil {
		return "", err
	}
	if v.EngineName() != "" || n.Dir == "" {
		return use.Resolved, nil
	}
	n.sourceSync.Lock()
	defer n.sourceSync.Unlock()
	root := volumedir.Dir(n.Dir)
	earlier, accepted, err := root.ReadUse(use)
	if err == nil && (earlier == nil || earlier.Resolved != use.Resolved) { // what has run there before goes on running
		err = n.checkForeignData(view, n.findOwners(view), use, v)
	}
	if err == nil && earlier == nil && !accepted {
		err = n.checkFirstUse(ctx, view, use)
	}
	if err == nil {
		err = n.checkFileSystem(use, earlier)
	}
	if err == nil && (earlier == nil || earlier.FileSystem == nil || earlier.Resolved != use.Resolved) {
		err = root.WriteUse(use)
	}
	return use.Resolved, err
}

// declaredUse returns the use of a source as far as the store knows it.
func declaredUse(view *state.View, service string, v *core.VolumeSpec) *volumedir.Use {
	use := &volumedir.Use{Service: service, Volume: v.Name, Source: v.Source, Resolved: v.Source}
	if v.StaysOnNode() {
		vol, _ := state.Volumes.Get(view, core.VolumeID(service, v.Name))
		use.Number = vol.Number
	}
	return use
}

// resolveSource returns the use of a source, without its file system.
func resolveSource(view *state.View, service string, v *core.VolumeSpec) (*volumedir.Use, error) {
	use := declaredUse(view, service, v)
	if v.EngineName() != "" {
		return use, nil
	}
	var err error
	use.Resolved, err = filepath.EvalSymlinks(v.Source)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, sdk.NotFound("this node has no directory %s", v.Source)
	}
	return use, err
}

// withoutLinks resolves the symbolic links of a directory. It returns other sources unchanged.
func withoutLinks(source string) string {
	if absolute, err := filepath.Abs(source); err == nil && !strings.HasPrefix(source, core.EngineVolume) {
		source = absolute
	}
	if resolved, err := filepath.EvalSymlinks(source); err == nil {
		return resolved
	}
	return source
}

// checkForeignData returns an error if a source has files of instard or of another service, and admission could not see
// that.
func (n *Node) checkForeignData(view *state.View, known *owners, use *volumedir.Use, v *core.VolumeSpec) error {
	mayReadAll := v.ReadOnly && n.innermostReserved(use) != "" // an administrator has named the service
	for _, dir := range known.instard {
		if core.SourcesOverlap(dir, use.Resolved) && !mayReadAll {
			return sdk.InvalidConfig("", "%s overlaps with %s, which belongs to instard on node %s; choose another directory",
				use.Source, dir, n.Name)
		}
	}
	for _, other := range known.uses {
		if other.Service == use.Service || !core.SourcesOverlap(other.Resolved, use.Resolved) {
			continue
		}
		declared := state.DeclaredSources(view, other.Service)
		declared = slices.DeleteFunc(declared, func(d core.VolumeSpec) bool { return d.Source != other.Source })
		vol, _ := state.Volumes.Get(view, core.VolumeID(other.Service, other.Volume))
		hasData := len(declared) > 0 || vol.Exists() && vol.Source == other.Source
		writesAlone := slices.ContainsFunc(declared, func(d core.VolumeSpec) bool { return d.IsExclusive() })
		if hasData && !core.SourcesOverlap(other.Source, use.Source) || writesAlone && v.IsExclusive() {
			return sdk.InvalidConfig("", "%s overlaps with %s, the source of volume %s, on node %s; choose another directory. "+
				"To share it, both services must write its path in the same way, with shared or read_only",
				use.Source, other.Source, core.VolumeID(other.Service, other.Volume), n.Name)
		}
	}
	return nil
}

// owners has the directories of this node that belong to instard or to a service.
type owners struct {
	instard []string // without symbolic links: each volume may be a link to another disk
	uses    []volumedir.Use
}

func (n *Node) findOwners(view *state.View) *owners {
	root := volumedir.Dir(n.Dir)
	known := &owners{
		instard: []string{withoutLinks(cmp.Or(n.DataDir, string(root))), withoutLinks(string(root))},
		uses:    root.Uses(),
	}
	for _, vol := range state.Volumes.All(view) {
		if vol.Exists() && vol.Node == n.Name && vol.Source == "" {
			known.instard = append(known.instard, withoutLinks(root.Volume(vol.Service, vol.Name, vol.Number)))
		}
	}
	return known
}

// checkFirstUse returns an error if a source that this node has not used yet seems to lack its data.
func (n *Node) checkFirstUse(ctx context.Context, view *state.View, use *volumedir.Use) error {
	if point := volumedir.MissingMount(n.Fstab, use.Resolved); point != "" {
		return n.errSourceData(use, point+" is in "+n.Fstab+", but not mounted")
	}
	vol, _ := state.Volumes.Get(view, core.VolumeID(use.Service, use.Volume))
	root := volumedir.Dir(n.Dir)
	hadOtherSource := root.WasCreated(&vol) || slices.ContainsFunc(root.Uses(), func(u volumedir.Use) bool {
		return u.Service == use.Service && u.Volume == use.Volume
	})
	if use.Number == 0 || hadOtherSource || !volumedir.IsEmpty(use.Resolved) {
		return nil
	}
	older, err := n.isOlderThanNode(ctx, view, &vol)
	if err == nil && (older || vol.Restored) {
		return n.errSourceData(use, "it is empty, although the volume is older than this machine or its restore")
	}
	return err
}

// checkFileSystem finds the file system of a use. It returns an error if the earlier use was on another one.
func (n *Node) checkFileSystem(use, earlier *volumedir.Use) error {
	found, err := volumedir.FileSystemOf(use.Resolved)
	use.FileSystem = &found
	switch {
	case err != nil, earlier == nil, earlier.FileSystem == nil, earlier.FileSystem.IsSame(found):
		return err
	case earlier.FileSystem.Mount != found.Mount:
		return n.errSourceData(use,
			"it was on the file system at "+earlier.FileSystem.Mount+", and is on the one at "+found.Mount+" now")
	}
	return n.errSourceData(use, "another file system than before is mounted at "+found.Mount)
}

func (n *Node) errSourceData(use *volumedir.Use, why string) error {
	return sdk.NotFound("%s on node %s may not have its data: %s. Mount the right disk. To use the directory as it "+
		"is, run there: truncate -s 0 %s",
		use.Source, n.Name, why, volumedir.Dir(n.Dir).UseFile(use))
}

// runningSources calls visit once for each volume with a directory as its source that a running instance of this node
// declares.
func (n *Node) runningSources(view *state.View, visit func(service string, v *core.VolumeSpec)) {
	n.runningVolumes(view, func(service string, v *core.VolumeSpec) {
		if v.Source != "" && v.EngineName() == "" {
			visit(service, v)
		}
	})
}

// runningVolumes visits the volumes of each revision that has a running instance on this node.
func (n *Node) runningVolumes(view *state.View, visit func(service string, v *core.VolumeSpec)) {
	seen := map[string]bool{}
	for id, inst := range state.Instances.By(view, state.ByNode, n.Name) {
		key := core.RevisionID(inst.Service, inst.Revision)
		status, _ := state.InstanceStatuses.Get(view, id)
		runs := inst.Desired == core.DesiredRun && status.Phase >= core.InstanceRunning && !status.Phase.Over()
		if seen[key] || inst.Run != "" || !runs {
			continue
		}
		seen[key] = true
		revision, _ := state.Revisions.Get(view, key)
		for i := range revision.Spec.Volumes {
			visit(inst.Service, &revision.Spec.Volumes[i])
		}
	}
}

// adoptSources records the sources of instances that an earlier version has started, so that these can be replaced. The
// machine may have restarted since, so the file systems are not known.
func (n *Node) adoptSources() {
	root, view := volumedir.Dir(n.Dir), n.View()
	n.runningSources(view, func(service string, v *core.VolumeSpec) {
		earlier, accepted, err := root.ReadUse(declaredUse(view, service, v))
		if err != nil || earlier != nil || accepted {
			return // the next start reports an error
		}
		use, err := resolveSource(view, service, v)
		if err != nil || volumedir.MissingMount(n.Fstab, use.Resolved) != "" && volumedir.IsEmpty(use.Resolved) {
			return
		}
		if err := root.WriteUse(use); err != nil {
			n.Logger.Warn("cannot record the source of a volume", "volume", core.VolumeID(service, v.Name), "error", err)
		}
	})
}

// watchDirectories checks the volumes of running instances until ctx ends. It signals changed when the problems differ
// from the last ones.
func (n *Node) watchDirectories(ctx context.Context, changed chan<- struct{}) {
	tick := pulse.NewTicker(checkSourcesEvery)
	defer tick.Stop()
	var soon <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-soon:
		}

		// The report of a missing volume advises a restore, so it must end before that restore does.
		problems := n.findMissingVolumes(ctx)
		if len(problems) > 0 {
			soon = time.After(checkMissingEvery)
		}
		if n.hasSources() {
			problems = append(problems, n.findSourceProblems()...)
		}
		slices.SortStableFunc(problems, func(x, y core.VolumeProblem) int { return strings.Compare(x.Volume, y.Volume) })
		problems = slices.Compact(problems)

		if last := n.sourceProblems.Swap(&problems); last == nil || !slices.Equal(*last, problems) {
			select {
			case changed <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}
}

func (n *Node) findSourceProblems() (problems []core.VolumeProblem) {
	view := n.View()
	known := n.findOwners(view)
	n.runningSources(view, func(service string, v *core.VolumeSpec) {
		if err := n.checkRunningSource(view, known, service, v); err != nil {
			problems = append(problems, core.VolumeProblem{Volume: core.VolumeID(service, v.Name), Message: err.Error()})
		}
	})
	return problems
}

// checkRunningSource returns what is wrong with a source that an instance uses. The instance goes on running.
func (n *Node) checkRunningSource(view *state.View, known *owners, service string, v *core.VolumeSpec) error {
	use, err := resolveSource(view, service, v)
	if err != nil {
		return err
	}
	root := volumedir.Dir(n.Dir)
	earlier, _, err := root.ReadUse(use)
	if err == nil {
		err = n.checkFileSystem(use, earlier)
	}
	if err == nil && earlier != nil && earlier.FileSystem == nil && earlier.Resolved == use.Resolved {
		n.sourceSync.Lock()
		err = root.WriteUse(use) // it was adopted
		n.sourceSync.Unlock()
	}
	if err == nil {
		err = n.checkAllowed(use)
	}
	if err == nil {
		err = n.checkForeignData(view, known, use, v)
	}
	return err
}

// hasSources reports whether services may use directories of this node.
func (v *Config) hasSources() bool { return v.Dir != "" && len(v.Allow)+len(v.Reserved) > 0 }

// Problems returns the problems to publish. Until the first check, these are the stored ones.
func (n *Node) Problems() []core.VolumeProblem {
	if found := n.sourceProblems.Load(); found != nil {
		return *found
	}
	if stored, _ := state.Nodes.Get(n.View(), n.Name); n.Dir != "" {
		return stored.VolumeProblems
	}
	return nil
}

// forgetSources deletes the records of removed volumes, and of deleted services whose volumes stay on no node.
func (n *Node) forgetSources(view *state.View) {
	root := volumedir.Dir(n.Dir)
	for _, use := range root.Uses() {
		vol, _ := state.Volumes.Get(view, core.VolumeID(use.Service, use.Volume))
		if use.Number > vol.Removed || use.Number == 0 && state.Services.Seq(n.View(), use.Service) != 0 {
			continue
		}
		if err := root.ForgetUse(&use); err != nil {
			n.Logger.Warn("cannot delete the record of a volume's source",
				"volume", core.VolumeID(use.Service, use.Volume), "error", err)
		}
	}
}
