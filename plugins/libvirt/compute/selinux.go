package compute

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// selinuxSwitch exists if SELinux is on.
const selinuxSwitch = "/sys/fs/selinux/enforce"

// labelFiles gives the directories of an instance their types of SELinux. libvirt labels the files that a domain names,
// but not the way to them.
func (t *target) labelFiles(p *plan) error {
	if _, err := os.Stat(selinuxSwitch); err != nil {
		return nil //nolint:nilerr // SELinux is off
	}
	seeds := filepath.Dir(p.seedPath)
	return errors.Join(
		label("virt_image_t", t.home, t.images.Dir, t.instanceDir("")),
		label("virt_log_t", p.dir), // virtlogd creates and rotates the logs here, and may not write to virt_image_t
		label("virt_content_t", filepath.Dir(seeds), seeds, p.seedPath),
	)
}

// label sets the type of files. It skips file systems without labels, such as NFS, and types that the policy lacks.
func label(fileType string, paths ...string) error {
	for _, path := range paths {
		err := unix.Lsetxattr(path, "security.selinux", []byte("system_u:object_r:"+fileType+":s0"), 0)
		if err != nil && !errors.Is(err, unix.ENOTSUP) && !errors.Is(err, unix.EINVAL) {
			return fmt.Errorf("give %s the SELinux type %s: %w", path, fileType, err)
		}
	}
	return nil
}
