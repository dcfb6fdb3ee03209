package sandboxed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/drill"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
)

// prepareSources gives each directory that a service writes to an empty disk, as on a new machine. It leaves those
// sources to the client that the drill needs.
func (r *run) prepareSources(ctx context.Context, st *state.State) error {
	var parts []core.BackupPart
	dirs := map[string]bool{}
	for _, s := range r.plan {
		saved := r.savedSources(s)
		if source := findAmbiguous(s, saved); source != "" {
			s.Skip("several nodes have their own " + source)
			saved = nil
		}
		if r.Change == nil && !s.IsOpen() {
			continue
		}

		parts = append(parts, saved...)
		for _, part := range saved {
			dirs[part.Source] = true
		}
		for _, v := range s.Spec.Volumes {
			if filepath.IsAbs(v.Source) && !v.ReadOnly {
				dirs[v.Source] = true
			}
		}
	}

	for _, dir := range slices.Sorted(maps.Keys(dirs)) { // parents first
		isAbove := func(p core.BackupPart) bool { return p.Source != dir && core.ContainsSource(p.Source, dir) }
		if slices.ContainsFunc(parts, isAbove) {
			continue
		}
		if err := r.mountEmpty(dir); err != nil {
			return fmt.Errorf("cover %s: %w", dir, err)
		}
	}

	_, err := st.Update(ctx, drill.Meta, func(tx *state.Tx) error { return requestSources(tx, parts) })
	return err
}

func (r *run) savedSources(s *drill.Service) []core.BackupPart {
	return slices.DeleteFunc(s.Parts(&r.Backup), func(p core.BackupPart) bool { return p.Source == "" })
}

// findAmbiguous returns a source that a service does not share, and that was saved on several nodes; empty: none.
func findAmbiguous(s *drill.Service, saved []core.BackupPart) string {
	for _, part := range saved {
		isElsewhere := func(p core.BackupPart) bool { return p.Source == part.Source && p.Node != part.Node }
		isOwn := func(v core.VolumeSpec) bool { return v.Source == part.Source && !v.Shared }
		if slices.ContainsFunc(saved, isElsewhere) && slices.ContainsFunc(s.Spec.Volumes, isOwn) {
			return part.Source
		}
	}
	return ""
}

func (r *run) mountEmpty(source string) error {
	dir, err := os.MkdirTemp(r.Dir, "source-")
	if err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o777); err != nil { // without a backup, its owner is not known
		return err
	}
	if err := os.MkdirAll(source, 0o755); err != nil {
		return err
	}
	return unix.Mount(dir, source, "", unix.MS_BIND, "")
}

// requestSources makes some parts the only sources that the client restores.
func requestSources(tx *state.Tx, parts []core.BackupPart) error {
	repository, err := state.BackupRepository(tx)
	if err != nil {
		return err
	}

	repository.RestoredSources = map[string]time.Time{}
	for _, part := range parts {
		vol := core.Volume{
			Format: core.Format, Service: part.Service, Name: part.Volumes[0], Node: nodeName, Source: part.Source, Number: 1,
		}
		repository.RestoredSources[vol.ID()] = part.Taken

		// A service may read what a deleted one has left, whose volume is gone from the tamed state.
		_, isDeclared := state.SourceVolume(tx, vol.Service, vol.Name)
		if !isDeclared && state.Volumes.Seq(tx, vol.ID()) == 0 {
			state.Volumes.Put(tx, vol.ID(), vol)
		}
	}
	state.BackupRepositories.Put(tx, core.BackupRepositoryObject, repository)
	return nil
}

// confirmSources checks that the sources of a service are restored, and notes their age.
func (r *run) confirmSources(s *drill.Service, ofClient error) error {
	if !s.IsOpen() {
		return nil
	}

	// No instance has started, so only a restore can have recorded a use.
	restored := volumedir.Dir(filepath.Join(r.Dir, "d", "volumes")).Uses()
	for _, part := range r.savedSources(s) {
		for _, job := range state.BackupJobs.All(r.State.View()) {
			if job.Service == s.Service && job.Failure != "" {
				return errors.New(job.Failure)
			}
		}
		if !slices.ContainsFunc(restored, func(u volumedir.Use) bool { return core.ContainsSource(u.Source, part.Source) }) {
			return fmt.Errorf("%s is not restored: %w", part.Source, cmp.Or(ofClient, errors.New("no volume has it")))
		}
		r.noteAge(s, &part)
	}
	return nil
}
