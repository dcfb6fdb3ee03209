package agent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// Admission compares the sources of volumes as they are written. Only the node sees symbolic links and file systems, so
// it checks these before each start, and records what it has found (volumes.Use).

// checkSourcesEvery is the interval at which the sources of running instances are checked.
const checkSourcesEvery = 5 * time.Second

// useSource returns the source of a volume for a new instance: a directory of the node with symbolic links resolved, or
// a volume of the container engine.
func (a *Agent) useSource(ctx context.Context, view *state.View, service string, v *core.VolumeSpec) (string, error) {
	use, err := resolveSource(view, service, v)
	if err == nil {
		err = a.cfg.Volumes.checkAllowed(use)
	}
	if err != nil {
		return "", err
	}
	if v.EngineName() != "" || a.cfg.Volumes.Dir == "" {
		return use.Resolved, nil
	}
	a.sourceSync.Lock()
	defer a.sourceSync.Unlock()
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	earlier, accepted, err := root.ReadUse(use)
	if err == nil && (earlier == nil || earlier.Resolved != use.Resolved) { // what has run there before goes on running
		err = a.checkForeignData(view, a.findOwners(view), use, v)
	}
	if err == nil && earlier == nil && !accepted {
		err = a.checkFirstUse(ctx, view, use)
	}
	if err == nil {
		err = a.checkFileSystem(use, earlier)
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

// checkAllowed returns an error unless the node's configuration lets a service use a source. The innermost reserved
// source around it decides. A service that gets a directory also needs all reserved ones below it.
func (v *Volumes) checkAllowed(use *volumedir.Use) error {
	innermost := v.innermostReserved(use)
	for _, source := range slices.Sorted(maps.Keys(v.Reserved)) {
		applies := source == innermost || core.ContainsSource(use.Resolved, withoutLinks(source))
		if applies && !namesService(v.Reserved[source], use.Service) {
			return sdk.InvalidConfig("",
				"this node reserves %s for other services; an administrator can add %q to source %q in instard's configuration",
				source, use.Service, source)
		}
	}
	allows := func(source string) bool {
		return core.ContainsSource(withoutLinks(source), use.Resolved) ||
			source == core.EngineVolume+"*" && strings.HasPrefix(use.Source, core.EngineVolume)
	}
	if innermost != "" || slices.ContainsFunc(v.Allow, allows) {
		return nil
	}
	return sdk.InvalidConfig("",
		"this node does not let services use %s; an administrator can allow it with volumes { allow = [%q] } in "+
			"instard's configuration",
		use.Source, use.Source)
}

// innermostReserved returns the reserved source that is closest around a source; empty: there is none.
func (v *Volumes) innermostReserved(use *volumedir.Use) (innermost string) {
	length := 0
	for _, source := range slices.Sorted(maps.Keys(v.Reserved)) {
		if resolved := withoutLinks(source); core.ContainsSource(resolved, use.Resolved) && len(resolved) > length {
			innermost, length = source, len(resolved)
		}
	}
	return innermost
}

func namesService(names []string, service string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		prefix, isPattern := strings.CutSuffix(name, "*")
		return name == service || isPattern && strings.HasPrefix(service, prefix)
	})
}

// checkForeignData returns an error if a source has files of instard or of another service, and admission could not see
// that.
func (a *Agent) checkForeignData(view *state.View, known *owners, use *volumedir.Use, v *core.VolumeSpec) error {
	mayReadAll := v.ReadOnly && a.cfg.Volumes.innermostReserved(use) != "" // an administrator has named the service
	for _, dir := range known.instard {
		if core.SourcesOverlap(dir, use.Resolved) && !mayReadAll {
			return sdk.InvalidConfig("", "%s overlaps with %s, which belongs to instard on node %s; choose another directory",
				use.Source, dir, a.cfg.Node)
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
				use.Source, other.Source, core.VolumeID(other.Service, other.Volume), a.cfg.Node)
		}
	}
	return nil
}

// owners has the directories of this node that belong to instard or to a service.
type owners struct {
	instard []string // without symbolic links: each volume may be a link to another disk
	uses    []volumedir.Use
}

func (a *Agent) findOwners(view *state.View) *owners {
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	known := &owners{
		instard: []string{withoutLinks(cmp.Or(a.cfg.Volumes.DataDir, string(root))), withoutLinks(string(root))},
		uses:    root.Uses(),
	}
	for _, vol := range state.Volumes.All(view) {
		if vol.Exists() && vol.Node == a.cfg.Node && vol.Source == "" {
			known.instard = append(known.instard, withoutLinks(root.Volume(vol.Service, vol.Name, vol.Number)))
		}
	}
	return known
}

// checkFirstUse returns an error if a source that this node has not used yet seems to lack its data.
func (a *Agent) checkFirstUse(ctx context.Context, view *state.View, use *volumedir.Use) error {
	if point := volumedir.MissingMount(a.cfg.Volumes.Fstab, use.Resolved); point != "" {
		return a.errSourceData(use, point+" is in "+a.cfg.Volumes.Fstab+", but not mounted")
	}
	vol, _ := state.Volumes.Get(view, core.VolumeID(use.Service, use.Volume))
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	hadOtherSource := root.WasCreated(&vol) || slices.ContainsFunc(root.Uses(), func(u volumedir.Use) bool {
		return u.Service == use.Service && u.Volume == use.Volume
	})
	if use.Number == 0 || hadOtherSource || !volumedir.IsEmpty(use.Resolved) {
		return nil
	}
	older, err := a.isOlderThanNode(ctx, view, &vol)
	if err == nil && older {
		return a.errSourceData(use, "it is empty, although the volume is older than this machine or its restore")
	}
	return err
}

// checkFileSystem finds the file system of a use. It returns an error if the earlier use was on another one.
func (a *Agent) checkFileSystem(use, earlier *volumedir.Use) error {
	found, err := volumedir.FileSystemOf(use.Resolved)
	use.FileSystem = &found
	switch {
	case err != nil, earlier == nil, earlier.FileSystem == nil, earlier.FileSystem.IsSame(found):
		return err
	case earlier.FileSystem.Mount != found.Mount:
		return a.errSourceData(use,
			"it was on the file system at "+earlier.FileSystem.Mount+", and is on the one at "+found.Mount+" now")
	}
	return a.errSourceData(use, "another file system than before is mounted at "+found.Mount)
}

func (a *Agent) errSourceData(use *volumedir.Use, why string) error {
	return sdk.NotFound("%s on node %s may not have its data: %s. Mount the right disk. To use the directory as it "+
		"is, run there: truncate -s 0 %s",
		use.Source, a.cfg.Node, why, volumedir.Dir(a.cfg.Volumes.Dir).UseFile(use))
}

// runningSources calls visit once for each volume with a directory as its source that a running instance of this node
// declares.
func (a *Agent) runningSources(view *state.View, visit func(service string, v *core.VolumeSpec)) {
	seen := map[string]bool{}
	for id, inst := range state.Instances.By(view, state.ByNode, a.cfg.Node) {
		key := core.RevisionID(inst.Service, inst.Revision)
		status, _ := state.InstanceStatuses.Get(view, id)
		if seen[key] || inst.Run != "" || status.Phase < core.InstanceRunning || status.Phase.Over() {
			continue
		}
		seen[key] = true
		revision, _ := state.Revisions.Get(view, key)
		for i := range revision.Spec.Volumes {
			if v := &revision.Spec.Volumes[i]; v.Source != "" && v.EngineName() == "" {
				visit(inst.Service, v)
			}
		}
	}
}

// adoptSources records the sources of instances that an earlier version has started, so that these can be replaced. The
// machine may have restarted since, so the file systems are not known.
func (a *Agent) adoptSources() {
	root, view := volumedir.Dir(a.cfg.Volumes.Dir), a.view()
	a.runningSources(view, func(service string, v *core.VolumeSpec) {
		earlier, accepted, err := root.ReadUse(declaredUse(view, service, v))
		if err != nil || earlier != nil || accepted {
			return // the next start reports an error
		}
		use, err := resolveSource(view, service, v)
		if err != nil || volumedir.MissingMount(a.cfg.Volumes.Fstab, use.Resolved) != "" && volumedir.IsEmpty(use.Resolved) {
			return
		}
		if err := root.WriteUse(use); err != nil {
			a.log.Warn("cannot record the source of a volume", "volume", core.VolumeID(service, v.Name), "error", err)
		}
	})
}

// watchSources checks the sources of running instances until ctx ends. It signals changed when the problems differ from
// the last ones.
func (a *Agent) watchSources(ctx context.Context, changed chan<- struct{}) {
	tick := time.NewTicker(checkSourcesEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		problems := a.findSourceProblems()
		if last := a.sourceProblems.Swap(&problems); last == nil || !slices.Equal(*last, problems) {
			select {
			case changed <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}
}

func (a *Agent) findSourceProblems() (problems []core.VolumeProblem) {
	view := a.view()
	known := a.findOwners(view)
	a.runningSources(view, func(service string, v *core.VolumeSpec) {
		if err := a.checkRunningSource(view, known, service, v); err != nil {
			problems = append(problems, core.VolumeProblem{Volume: core.VolumeID(service, v.Name), Message: err.Error()})
		}
	})
	slices.SortStableFunc(problems, func(x, y core.VolumeProblem) int { return strings.Compare(x.Volume, y.Volume) })
	return slices.Compact(problems)
}

// checkRunningSource returns what is wrong with a source that an instance uses. The instance goes on running.
func (a *Agent) checkRunningSource(view *state.View, known *owners, service string, v *core.VolumeSpec) error {
	use, err := resolveSource(view, service, v)
	if err != nil {
		return err
	}
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	earlier, _, err := root.ReadUse(use)
	if err == nil {
		err = a.checkFileSystem(use, earlier)
	}
	if err == nil && earlier != nil && earlier.FileSystem == nil && earlier.Resolved == use.Resolved {
		a.sourceSync.Lock()
		err = root.WriteUse(use) // it was adopted
		a.sourceSync.Unlock()
	}
	if err == nil {
		err = a.cfg.Volumes.checkAllowed(use)
	}
	if err == nil {
		err = a.checkForeignData(view, known, use, v)
	}
	return err
}

// hasSources reports whether services may use directories of this node.
func (v *Volumes) hasSources() bool { return v.Dir != "" && len(v.Allow)+len(v.Reserved) > 0 }

// volumeProblems returns the problems to publish. Until the first check, these are the stored ones.
func (a *Agent) volumeProblems() []core.VolumeProblem {
	if found := a.sourceProblems.Load(); found != nil {
		return *found
	}
	if stored, _ := state.Nodes.Get(a.view(), a.cfg.Node); a.cfg.Volumes.hasSources() {
		return stored.VolumeProblems
	}
	return nil
}

// forgetSources deletes the records of removed volumes, and of deleted services whose volumes stay on no node.
func (a *Agent) forgetSources(view *state.View) {
	root := volumedir.Dir(a.cfg.Volumes.Dir)
	for _, use := range root.Uses() {
		vol, _ := state.Volumes.Get(view, core.VolumeID(use.Service, use.Volume))
		if use.Number > vol.Removed || use.Number == 0 && state.Services.Seq(a.view(), use.Service) != 0 {
			continue
		}
		if err := root.ForgetUse(&use); err != nil {
			a.log.Warn("cannot delete the record of a volume's source",
				"volume", core.VolumeID(use.Service, use.Volume), "error", err)
		}
	}
}
