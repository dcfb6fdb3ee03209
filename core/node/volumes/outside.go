package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk"
)

// measureLimit bounds the walk through an original for a plan.
const measureLimit = 5 * time.Second

// Examine answers a plan's question about data outside of instar. It changes nothing. After an error, it is unknown
// whether the node has the data (I16).
func (v *Config) Examine(
	ctx context.Context, view *state.View, node string, driver sdk.Compute, q volumedir.Query,
) (volumedir.Outside, error) {
	if filepath.IsAbs(q.Volume.Source) { // a caller must learn nothing about a directory that it may not use
		if err := v.CheckDeclared(q.Service, []core.VolumeSpec{q.Volume}); err != nil {
			return volumedir.Outside{Refusal: err.Error()}, nil // a refusal is an answer
		}
	}

	if q.FindsHostname {
		return v.findHostname(ctx, view, driver, q)
	}

	found, err := FindOutside(ctx, driver, q)
	found.IsEmpty = hasNoFiles(found.Dir)
	if err != nil || found.Source == "" || !q.Measures {
		return found, err
	}

	n := &Node{Config: *v, Name: node}
	if err := n.checkOriginal(view, q.Service, q.Volume.Name, &found); err != nil {
		return volumedir.Outside{Source: found.Source, Refusal: err.Error()}, nil
	}

	measuring, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	found.Extent, err = volumedir.Measure(measuring, found.Dir)
	found.IsPartial = errors.Is(err, context.DeadlineExceeded)
	if err != nil && !found.IsPartial {
		found.Refusal = fmt.Sprintf("instard cannot read it: %v", err)
	}

	info, err := os.Stat(found.Dir)
	found.IsOpen = err == nil && info.Mode()&0o001 != 0

	found.Room, err = volumedir.Dir(v.Dir).RoomFor(q.Volume.ID(q.Service), found.Dir)
	return found, err
}

// FindOutside returns the directory of some data, and the foreign containers beside which the volume must not be used.
func FindOutside(ctx context.Context, driver sdk.Compute, q volumedir.Query) (volumedir.Outside, error) {
	asked := sdk.VolumeQuery{Source: q.Volume.Source}
	if container, isAnonymous := strings.CutPrefix(q.Volume.Source, core.ComposeVolume); isAnonymous {
		project, service, _ := strings.Cut(container, "/")
		asked = sdk.VolumeQuery{Project: project, Service: service, Path: filepath.Join("/", q.Volume.Path)}
	}

	found, err := sdk.FoundVolume{}, sdk.Unsupported("driver %s cannot look for volumes", q.Driver)
	if finder, ok := driver.(sdk.VolumeFinder); ok {
		found, err = finder.FindVolume(ctx, asked)
	}
	if sdk.CodeOf(err) == sdk.CodeUnsupported && filepath.IsAbs(asked.Source) {
		found.Source = asked.Source
		found.Dir, err = filepath.EvalSymlinks(asked.Source)
		if errors.Is(err, fs.ErrNotExist) {
			return volumedir.Outside{}, nil
		}
	}
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return volumedir.Outside{}, nil
	}

	writers := slices.DeleteFunc(found.Writers, func(w sdk.VolumeWriter) bool {
		return q.Volume.ReadOnly || q.Volume.Shared && !isPredecessor(w, q)
	})
	return volumedir.Outside{Source: found.Source, Dir: found.Dir, Writers: writers}, err
}

// isPredecessor reports whether a container belongs to the Compose project that a service has taken over.
func isPredecessor(w sdk.VolumeWriter, q volumedir.Query) bool {
	project := asName(w.Project)
	return project != "" && (project == q.Project || strings.HasPrefix(q.Service+"-", project+"-"))
}

// asName returns a name of Compose as instar spells it.
func asName(name string) string {
	isSeparator := func(r rune) bool { return strings.ContainsRune("_-.", r) }
	return strings.Join(strings.FieldsFunc(strings.ToLower(name), isSeparator), "-")
}

// hasNoFiles returns volumedir.Outside.IsEmpty. It is false for a directory that cannot be read.
func hasNoFiles(dir string) bool {
	placeholders := []string{".gitkeep", ".keep", ".gitignore", "lost+found"}
	entries, err := readSome(dir, len(placeholders)+1)
	isData := func(e fs.DirEntry) bool { return !slices.Contains(placeholders, e.Name()) }
	return err == nil && !slices.ContainsFunc(entries, isData)
}

// readSome returns at most n entries of a directory.
func readSome(dir string, n int) ([]fs.DirEntry, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0) // a pipe would block
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read

	entries, err := f.ReadDir(n)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}
	return entries, err
}

// checkOriginal returns an error unless a service may have a copy of some data. The rules are those for a source.
func (n *Node) checkOriginal(view *state.View, service, volume string, found *volumedir.Outside) error {
	use := &volumedir.Use{Service: service, Volume: volume, Source: found.Source, Resolved: found.Source}
	if found.Dir == "" {
		return sdk.InvalidConfig("", "%s is not a directory of node %s, so instar cannot copy it; use it as the source",
			found.Source, n.Name)
	}
	if filepath.IsAbs(found.Source) {
		use.Resolved = found.Dir
	}
	if err := n.checkAllowed(use); err != nil {
		return err
	}

	if point := volumedir.MissingMount(n.Fstab, found.Dir); point != "" {
		return sdk.NotFound("%s may not have its data: %s is in %s, but not mounted", found.Source, point, n.Fstab)
	}
	return n.checkForeignData(view, n.findOwners(view), use, &core.VolumeSpec{Shared: true})
}
