package replica

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/compare"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// difference is a damaged entry of a copy.
type difference struct {
	compare.Entry
	volume   core.VolumeName
	dir, how string
}

func (d *difference) String() string { return nameOf(d.volume, d.Path) + " " + d.how }

// nameOf returns a path for a message. Programs choose it, so it is quoted and short.
func nameOf(volume core.VolumeName, below string) string {
	const most = 120
	if len(below) > most {
		below = "…" + below[len(below)-most:]
	}
	return strconv.Quote(path.Join(volume.ID(), below))
}

// findings collects the differences of a copy until they are reported.
type findings struct {
	root    volumedir.Dir
	service string

	mu      sync.Mutex
	sum     core.VolumeComparison
	counted map[string]bool // by volume and path, because both slots may have the same damage
	saved   map[version]bool
}

type version struct {
	name string
	compare.State
}

// add counts differences, and sets the copy's files aside: the volume may be the damaged side (I15).
func (f *findings) add(ctx context.Context, found []difference) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.counted == nil {
		f.counted, f.saved = map[string]bool{}, map[version]bool{}
	}

	type tree struct{ dir, volume string }
	files := map[tree][]string{}
	for _, d := range found {
		v := version{path.Join(d.volume.ID(), d.Path), d.State}
		if !f.counted[v.name] {
			f.sum.AddDifferences(1, d.String())
		}
		hasData := (d.IsFile() || d.IsSymlink()) && d.Failure == ""
		if hasData && !f.saved[v] {
			in := tree{d.dir, d.volume.ID()}
			files[in] = append(files[in], d.Path)
		}
		f.counted[v.name], f.saved[v] = true, true
	}

	aside := f.sum.SetAside
	if aside == "" {
		aside = f.root.NewDiffering(f.service)
	}
	for in, paths := range files {
		if err := volumedir.SetFilesAside(ctx, in.dir, paths, filepath.Join(aside, in.volume)); err != nil {
			clear(f.saved)
			return err
		}
		f.sum.SetAside = aside
	}
	return nil
}

// moveTo hands all findings to a result.
func (f *findings) moveTo(result *core.VolumeComparison) {
	f.mu.Lock()
	defer f.mu.Unlock()
	result.Differences, result.Examples, result.SetAside = f.sum.Differences, f.sum.Examples, f.sum.SetAside
	f.sum, f.counted, f.saved = core.VolumeComparison{}, nil, nil
}

// repairs makes the next rounds distrust all that earlier ones have left: marks, mirrors and parent snapshots.
type repairs struct {
	rounds int // that must still succeed, one for each slot
	paths  map[core.VolumeName][]string
}

// repairRounds is repairs.rounds at first.
const repairRounds = 2

func (h *holder) beginRepair(paths map[core.VolumeName][]string) {
	h.rounds.Lock()
	defer h.rounds.Unlock()
	h.repairs = repairs{rounds: repairRounds, paths: paths}
	clear(h.marks)
}

// removeDamaged deletes entries from a directory that is about to be filled again. A transfer could not read them if
// the disk has lost them.
func removeDamaged(dir string, paths []string) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return // the transfer creates it
	}
	defer func() { _ = root.Close() }() // only a path

	for _, path := range paths {
		_ = root.Remove(path) // the transfer corrects what is left, such as a directory with files
	}
}

// repair copies the damaged entries again, and compares them once more.
func (h *holder) repair(ctx context.Context, all []*verification) error {
	paths := map[core.VolumeName][]string{}
	for _, v := range all {
		if len(v.damaged) > 0 {
			paths[v.volume] = v.damaged
		}
	}
	if len(paths) == 0 {
		return nil
	}

	h.beginRepair(paths)
	if err := h.updateSlots(ctx); err != nil {
		return fmt.Errorf("repair the copy: %w", err)
	}

	for name, damaged := range paths {
		again := h.newVerification(all[0].reading, name, &core.VolumeComparison{})
		if err := again.read(ctx, compare.Scope{Only: damaged}, nil); err != nil {
			return err
		}
		if err := again.judge(ctx); err != nil {
			return err
		}
		if len(again.damaged) > 0 {
			return fmt.Errorf("%s still differs after it was copied again", nameOf(name, again.damaged[0]))
		}
	}
	return nil
}
