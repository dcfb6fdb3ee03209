package process

import (
	"fmt"
	"os"
	"path"
	"path/filepath"

	"github.com/instarhq/instar/plugins/compute/process/launch"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/nodefile"
)

// volumes creates links to the volumes in the instance's directory. They belong to the driver, so the instance cannot
// replace them.
func (f *filler) volumes(list []sdk.Volume) error {
	for n, v := range list {
		if err := f.volume(v); err != nil {
			return at(fmt.Sprintf("volume[%d]", n), err)
		}
	}
	return nil
}

func (f *filler) volume(v sdk.Volume) error {
	if err := checkMountPath(v.Path); err != nil {
		return err
	}
	if info, err := os.Lstat(v.Source); err != nil || !info.IsDir() || !filepath.IsAbs(v.Source) {
		return sdk.InvalidConfig("", "%q is not a directory of this machine", v.Source)
	}
	if err := f.makeParents(path.Dir(v.Path)); err != nil {
		return err
	}
	if info, err := f.root.Lstat(v.Path); err == nil && info.IsDir() {
		if err := f.root.Remove(v.Path); err != nil {
			return sdk.InvalidConfig("", "the artifact has a directory %q with files in it, which the volume would hide", v.Path)
		}
	}
	if err := f.removeArtifactFile(v.Path); err != nil {
		return err
	}
	f.mounted[v.Path] = true
	if v.Own && f.uid != nil {
		if err := durable.GiveTree(v.Source, *f.uid, *f.gid); err != nil {
			return err
		}
	}
	return f.root.Symlink(v.Source, v.Path)
}

// ownerOfVolumes returns the user that owns the instance's volumes, or -1. If the instance gets the same user, the
// owner need not change.
func ownerOfVolumes(volumes []sdk.Volume) int {
	for _, v := range volumes {
		if v.Own {
			return durable.Owner(v.Source)
		}
	}
	return -1
}

// showVolumes adds the volumes to the instance's view if they are hidden or read-only. Others are visible like on the
// host.
func showVolumes(view *launch.View, volumes []sdk.Volume) error {
	for n, v := range volumes {
		switch {
		case view != nil && v.ReadOnly:
			view.ReadOnly = append(view.ReadOnly, v.Source)
		case view != nil && nodefile.Contains(view.Hide, v.Source):
			view.Writable = append(view.Writable, v.Source)
		case view == nil && v.ReadOnly:
			return sdk.InvalidConfig(fmt.Sprintf("volume[%d]", n),
				"this target does not support read-only volumes: its driver is not root, or cannot create mount namespaces")
		}
	}
	return nil
}
