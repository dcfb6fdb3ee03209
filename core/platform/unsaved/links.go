package unsaved

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/volumedir"
)

// BehindLinks returns what the symbolic links of a volume lead to, outside of the volumes of its service and of a
// backup. dir has the files of the volume. Data is first in the result.
func BehindLinks(
	ctx context.Context, d *core.Driver, s *core.Spec, v *core.VolumeSpec, dir string, b *core.Backup,
) (needs []Need, err error) {
	follow := followInImage
	if d.Can(core.CapProcesses) {
		follow = followOnMachine
	}

	err = volumedir.Walk(dir, func(f volumedir.Found) error {
		if f.Info.Mode().Type() != fs.ModeSymlink {
			return ctx.Err()
		}
		target, err := os.Readlink(f.Path)
		if err != nil {
			return unlessDeleted(err)
		}

		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(f.Name), target)
		}
		if filepath.IsLocal(target) {
			return nil
		}

		need, isOutside := follow(s, v, filepath.Clean(target))
		if isOutside && !IsSaved(b, need.Path) {
			need.Text = fmt.Sprintf("the link %.100q in volume %s leads to %s", f.Name, v.Name, need.Text)
			needs = append(needs, need)
		}
		return nil
	})
	slices.SortStableFunc(needs, func(a, b Need) int { return cmp.Compare(b.Kind, a.Kind) })
	return needs, unlessDeleted(err)
}

// unlessDeleted drops the error about a file that a running service has deleted, or a volume without data.
func unlessDeleted(err error) error {
	if os.IsNotExist(err) {
		return nil
	}
	return err
}

// followOnMachine judges the target of a link as a process sees it. A relative one begins at the top of the volume.
func followOnMachine(s *core.Spec, v *core.VolumeSpec, target string) (need Need, isOutside bool) {
	if !filepath.IsAbs(target) {
		target = filepath.Join(v.Source, target)
	}
	need = Need{Kind: Data, Path: target, Text: fmt.Sprintf("%.200q", target)}

	switch {
	case filepath.Base(filepath.Dir(target)) == "bin":
		need.Kind = Program
	case isSystem(target) || isBelow(target, "/etc"):
		need.Kind = Read
	}
	return need, !isTransient(target) && !isInSource(s, target)
}

// followInImage judges the target of a link as an instance with its own root sees it. The image may have the target,
// but a backup lacks what the instance has written there.
func followInImage(s *core.Spec, v *core.VolumeSpec, target string) (need Need, isOutside bool) {
	if !filepath.IsAbs(target) {
		target = filepath.Join("/", v.Path, target)
	}
	isInVolume := slices.ContainsFunc(s.Volumes, func(other core.VolumeSpec) bool {
		return isBelow(target, filepath.Join("/", other.Path))
	})
	isInstalled := isSystem(target) || isBelow(target, "/usr", "/etc")
	return Need{Text: fmt.Sprintf("whatever the instance writes to %.200q", target)}, !isInVolume && !isInstalled
}

// mostPerList limits the needs that are named for one declaration, and for one volume.
const mostPerList = 8

// List returns the first needs as those of a service, and counts the rest.
func List(service string, needs []Need) (list []core.Unsaved) {
	for _, n := range needs[:min(len(needs), mostPerList)] {
		list = append(list, core.Unsaved{Service: service, Text: n.Text, IsData: n.Kind == Data})
	}
	if len(needs) <= mostPerList {
		return list
	}

	rest := needs[mostPerList:]
	return append(list, core.Unsaved{
		Service: service, Text: fmt.Sprintf("it needs more like that (%d)", len(rest)),
		IsData: slices.ContainsFunc(rest, func(n Need) bool { return n.Kind == Data }),
	})
}
