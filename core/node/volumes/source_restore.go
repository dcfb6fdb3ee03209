package volumes

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// FetchSource lets fill write the data for the source of a transfer. If the source must stay as it is, it returns a
// sentence that says why.
func (v *Config) FetchSource(
	view *state.View, t *core.BackupTransfer, fill func(dir string) error,
) (kept string, err error) {
	n := &Node{Config: *v, Name: t.Node}
	use, err := n.findRestored(view, t)
	if err != nil {
		return "", err
	}
	if why := n.whyKept(t, use); why != "" {
		return t.Source + " stays as it is: " + why, nil
	}

	parent := *use
	parent.Resolved = filepath.Dir(use.Resolved)
	return "", volumedir.Dir(v.Dir).FetchSource(volumedir.SourceFetch{
		Transfer: t.Name(), Source: use.Resolved, MayUseParent: v.checkAllowed(&parent) == nil,
		Bytes: t.Bytes, Directory: t.Directory, Fill: fill,
	})
}

// ReplaceSource gives the source of a transfer its fetched data, if there is any, and lets instances use it. It returns
// where the former files are; empty: there were none.
func (v *Config) ReplaceSource(ctx context.Context, view *state.View, t *core.BackupTransfer) (string, error) {
	n, root := &Node{Config: *v, Name: t.Node}, volumedir.Dir(v.Dir)
	use, err := n.findRestored(view, t)
	switch {
	case err != nil: // an attempt before a crash may have moved files
		return "", root.AbortSource(t.Name(), err)
	case t.Snapshot == "":
		return "", root.WriteUse(use)
	}

	aside, err := root.ReplaceSource(ctx, t.Name(), use.Resolved)
	if err != nil {
		return "", err
	}
	if err := root.WriteRestoredUse(t.Name(), use); err != nil {
		return "", root.AbortSource(t.Name(), err)
	}
	return aside, nil
}

// CheckSource returns the directory that a transfer would replace, or why it cannot do that. The directory is empty if
// the source would stay as it is.
func (v *Config) CheckSource(view *state.View, t *core.BackupTransfer) (dir string, err error) {
	n := &Node{Config: *v, Name: t.Node}
	use, err := n.findRestored(view, t)
	if err != nil || n.whyKept(t, use) != "" {
		return "", err
	}
	return use.Resolved, volumedir.CheckSourceMounts(use.Resolved)
}

// findRestored returns the use of the source that a transfer restores. A restore writes only where an instance of the
// service may.
func (n *Node) findRestored(view *state.View, t *core.BackupTransfer) (*volumedir.Use, error) {
	declared, _ := state.SourceVolume(view, t.Service, t.Volumes[0])
	if declared.Source != t.Source || !filepath.IsAbs(t.Source) {
		return nil, fmt.Errorf("%s is not the directory of the volume any more", t.Source)
	}

	use := declaredUse(view, t.Service, &declared)
	use.Resolved = resolveExisting(t.Source)
	if err := n.checkAllowed(use); err != nil {
		return nil, err
	}
	if err := n.checkForeignData(view, n.findOwners(view), use, &declared); err != nil {
		return nil, err
	}

	// A new disk in the place of the old one is a reason for a restore. Without any, the data would fill another disk.
	found, err := volumedir.FileSystemOf(volumedir.NearestExisting(use.Resolved))
	if err != nil {
		return nil, err
	}
	use.FileSystem = &found
	earlier, accepted, err := volumedir.Dir(n.Dir).ReadUse(use)
	switch point := volumedir.MissingMount(n.Fstab, use.Resolved); {
	case err != nil, accepted:
	case earlier == nil && point != "":
		err = n.errSourceData(use, point+" is in "+n.Fstab+", but not mounted")
	case earlier != nil && earlier.FileSystem != nil && !core.ContainsSource(earlier.FileSystem.Mount, found.Mount):
		err = n.errSourceData(use, "it was on the file system at "+earlier.FileSystem.Mount)
	}
	return use, err
}

// whyKept returns why a transfer leaves the files of its source alone; empty: it replaces them.
func (n *Node) whyKept(t *core.BackupTransfer, use *volumedir.Use) string {
	switch {
	case !volumedir.HasData(use.Resolved):
	case t.IfMissing && n.isInUse(t.Source):
		return "it is restored or in use already"
	case t.IfEmpty:
		return "it has files"
	case t.IfMissing && volumedir.IsRemote(use.Resolved):
		return "it has files on a network file system, which may be newer, and in use elsewhere"
	}
	return ""
}

// isInUse reports whether a restore or an instance has had a source on this node, or a directory above it.
func (n *Node) isInUse(source string) bool {
	return slices.ContainsFunc(volumedir.Dir(n.Dir).Uses(), func(u volumedir.Use) bool {
		return core.ContainsSource(u.Source, source)
	})
}

// checkNoRestore returns an error while a restore works on a source. The leader may have planned an instance before.
func checkNoRestore(view *state.View, service string, v *core.VolumeSpec) error {
	isFetching := len(state.SourceRestores(view, service, *v)) > 0
	if state.ReplacedSource(view, service, *v) != "" || isFetching && !volumedir.HasData(v.Source) {
		return sdk.Unavailable(0, "%s is being restored", v.Source)
	}
	return nil
}

// checkRestoredSite returns an error if the cluster is restored from a backup, and a source still lacks its data from
// there (I11). What a new machine has in that directory proves nothing.
func (n *Node) checkRestoredSite(view *state.View, source string) error {
	repository, _ := state.BackupRepository(view) // without one, nothing is restored
	for _, id := range slices.Sorted(maps.Keys(repository.RestoredSources)) {
		service, name, _ := strings.Cut(id, "/")
		saved, isDeclared := state.SourceVolume(view, service, name)
		matters := isDeclared && filepath.IsAbs(source) && core.SourcesOverlap(saved.Source, source)
		if !matters || n.isInUse(saved.Source) || n.isInUse(source) {
			continue
		}

		vol, _ := state.Volumes.Get(view, id)
		isElsewhere := saved.StaysOnNode() && vol.Node != n.Name && state.Nodes.Seq(view, vol.Node) != 0
		switch isSaved := !repository.RestoredSources[id].IsZero(); {
		case isElsewhere:
		case isSaved:
			return sdk.NotFound("%s is not restored on node %s yet: `instar backup restore %s -volume %s -from %s`. "+
				"With -keep-directories, files that are there stay", saved.Source, n.Name, service, name, repository.RestoredFrom)
		case !volumedir.HasData(saved.Source):
			return sdk.NotFound("%s is empty on node %s, and backup %s lacks it. Put its files there, or any file to start "+
				"without them", saved.Source, n.Name, repository.RestoredFrom)
		}
	}
	return nil
}
