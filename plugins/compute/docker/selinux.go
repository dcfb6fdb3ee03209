package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/system"
	"golang.org/x/sys/unix"
)

const (
	labelAttribute = "security.selinux"
	// sharedLabel is the label that `docker run -v …:z` sets. It has no category of one container, so the old and the new
	// instance can use a volume at the same time.
	sharedLabel = "system_u:object_r:container_file_t:s0"
)

// selinuxSwitch exists if SELinux is on. Tests set another path.
var selinuxSwitch = "/sys/fs/selinux/enforce"

// usesSELinux reports whether an engine confines containers with SELinux. Podman does if its machine has SELinux, but
// says so only since version 4.6.
func usesSELinux(info *system.Info, isLocalPodman bool) bool {
	if slices.ContainsFunc(info.SecurityOptions, func(o string) bool { return strings.HasPrefix(o, "name=selinux") }) {
		return true
	}
	_, err := os.Stat(selinuxSwitch)
	return isLocalPodman && err == nil
}

// relabel lets a container use its mounted files and the volumes that instar has created, if the engine confines
// containers with SELinux. It never changes a directory of the operator. The driver sets the labels itself: the engine
// does that only for another form of mounts, and would walk through the whole volume at each start.
func (t *target) relabel(ctx context.Context, p plan) error {
	var paths []string
	if p.bind {
		for n := range p.mounts {
			paths = append(paths, t.placeOf(&p, n))
		}
	}
	for _, v := range p.volumes {
		if v.Managed && filepath.IsAbs(v.Source) {
			paths = append(paths, v.Source)
		}
	}
	if len(paths) == 0 {
		return nil
	}
	info, err := t.currentEngineInfo(ctx)
	if err != nil || !info.selinux {
		return err
	}
	for _, path := range paths {
		// A file system that is mounted with one label for all files, or that has none, refuses.
		if err := relabelTree(path); err != nil && !errors.Is(err, unix.ENOTSUP) {
			return fmt.Errorf("set the SELinux label of %s: %w", path, err)
		}
	}
	return nil
}

// relabelTree labels a file or a directory with its content, and follows no links. New files inherit the label. The
// root is last, so its label shows that the work is complete.
func relabelTree(root string) error {
	label := make([]byte, 256)
	if n, err := unix.Lgetxattr(root, labelAttribute, label); err == nil &&
		strings.TrimRight(string(label[:n]), "\x00") == sharedLabel {
		return nil
	}
	err := filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		if err == nil && name != root {
			err = unix.Lsetxattr(name, labelAttribute, []byte(sharedLabel), 0)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a running instance has removed it
		}
		return err
	})
	if err != nil {
		return err
	}
	return unix.Lsetxattr(root, labelAttribute, []byte(sharedLabel), 0)
}
