package sandboxed

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/sandbox"
	"github.com/instarhq/instar/core/platform/unsaved"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// visible returns the paths of the machine that the drill and its services need, besides those of the system.
func (r *run) visible() []string {
	paths := []string{r.Dir, ownDir()}
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		paths = append(paths, sandbox.Installation(dir)...)
	}
	for _, s := range slices.Concat(r.plan.Open(), r.changed.Open()) {
		paths = append(paths, s.Borrowed...)
	}
	return paths
}

// ownDir returns the directory with instard, its client and its drivers.
func ownDir() string {
	own, _ := os.Executable() // a sandbox has /proc
	return filepath.Dir(own)
}

// concealLiveData leaves the programs of the machine, and what the services borrow.
func (r *run) concealLiveData(v *state.View) error {
	visible := r.visible()
	if err := sandbox.ConcealAll(visible); err != nil {
		return err
	}

	// Data may also be among the programs, as in /opt.
	var known []string
	for _, vol := range state.Volumes.All(v) {
		known = append(known, vol.Source)
		if vol.Adopts != nil {
			known = append(known, vol.Adopts.Source)
		}
	}
	for _, part := range r.Backup.Parts {
		known = append(known, part.Source)
	}
	return conceal(known, visible)
}

func conceal(paths, visible []string) error {
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		if !filepath.IsAbs(path) {
			continue
		}
		if err := sandbox.Conceal(path, visible); err != nil {
			return fmt.Errorf("conceal %s: %w", path, err)
		}
	}
	return nil
}

// completeData follows the restore. It adds the originals of a change, and conceals the data behind the links in the
// volumes. It looks for those itself, because backups of earlier releases do not list them.
func (r *run) completeData(ctx context.Context) error {
	visible := r.visible()
	for _, g := range r.Originals() {
		if err := placeOriginal(&g); err != nil {
			return fmt.Errorf("the copy of %s: %w", g.Source, err)
		}
		visible = append(visible, g.Place())
	}
	for _, part := range r.Backup.Parts {
		visible = append(visible, part.Source)
	}

	var live []string
	for _, s := range slices.Concat(r.plan.Open(), r.changed.Open()) {
		for _, v := range s.Spec.Volumes {
			behind, err := r.completeVolume(ctx, s, &v)
			if err != nil {
				return fmt.Errorf("volume %s: %w", v.ID(s.Service), err)
			}
			live = append(live, behind...)
		}
	}
	return conceal(live, visible)
}

// completeVolume prepares the files of a volume, and returns the live data to which its links lead.
func (r *run) completeVolume(ctx context.Context, s *drill.Service, v *core.VolumeSpec) (live []string, err error) {
	if slices.Contains(s.Borrowed, v.Source) {
		return nil, nil
	}

	dir := r.dirOf(s, v)
	if r.keepsUser(s) {
		if err := r.translateOwners(dir); err != nil {
			return nil, err
		}
	}

	needs, err := unsaved.BehindLinks(ctx, r.Drivers.Of(&s.Spec), &s.Spec, v, dir, &r.Backup)
	s.NoteUnsaved(needs)
	for _, need := range needs {
		if need.Kind == unsaved.Data {
			live = append(live, need.Path)
		}
	}
	return live, err
}

func placeOriginal(g *drill.Original) error {
	if g.Copy == "" {
		return nil
	}
	if err := os.MkdirAll(g.Place(), 0o755); err != nil {
		return err
	}
	return unix.Mount(g.Copy, g.Place(), "", unix.MS_BIND, "")
}

// dirOf returns the directory with the first data of a volume in the sandbox. It may not exist.
func (r *run) dirOf(s *drill.Service, v *core.VolumeSpec) string {
	if filepath.IsAbs(v.Source) {
		return v.Source
	}
	for _, g := range r.Originals() {
		if g.Volume == v.ID(s.Service) {
			return g.Place()
		}
	}

	vol, _ := state.Volumes.Get(r.State.View(), v.ID(s.Service))
	return volumedir.Dir(filepath.Join(r.Dir, "d", "volumes")).Volume(v.Owner(s.Service), v.Name, vol.Number)
}

// notePrograms names the programs of the machine that an instance runs. A script hides them from its declaration.
func (r *run) notePrograms(s *start) {
	if !r.isProcess(&s.Spec) {
		return
	}
	var named []string
	for _, path := range s.Borrowed {
		target, _ := filepath.EvalSymlinks(path) // it may not exist
		named = append(named, target)
	}

	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, process := range processes {
		// An instance has a mount of its own directory. A process that has ended has neither file.
		mounts, _ := os.ReadFile(process + "/mountinfo")
		program, _ := os.Readlink(process + "/exe")
		isOfInstance := bytes.Contains(mounts, []byte("/"+s.instance))

		isRestored := core.ContainsSource(r.Dir, program) || unsaved.IsSaved(&r.Backup, program)
		isKnown := slices.Contains(named, program) || strings.HasPrefix(program, ownDir()+"/instar")
		if isOfInstance && !isRestored && !isKnown {
			s.NoteUnsaved(unsaved.OfProgram(program))
		}
	}
}
