package sandbox

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

var (
	// localSystems are the file systems that a sandbox sees. One of the network would be a way out, and can hang.
	localSystems = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "squashfs", "erofs", "tmpfs"}
	// unseen are the directories whose mounts a sandbox does not get.
	unseen = []string{"/proc", "/sys", "/dev", "/run", "/var/lib/docker", "/var/lib/containers", "/var/lib/kubelet"}
)

// newRoot is the root of a sandbox while it is built, in the working directory.
const newRoot = "root"

func inside(path string) string { return filepath.Join(newRoot, path) }

// enterRoot builds the files of the sandbox, and makes them the root.
func (l *launch) enterRoot() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("detach the mounts from the machine's: %w", err)
	}
	layers := filepath.Join(l.Dir, "layers")
	if err := mount("tmpfs", layers, "tmpfs", 0, "mode=0755"); err != nil {
		return err
	}
	if err := os.Chdir(layers); err != nil {
		return err
	}

	for _, step := range []func() error{l.showDisks, mountKernel, showDevices, copyRun, l.showGroups, l.showOwn} {
		if err := step(); err != nil {
			return err
		}
	}

	if err := os.Chdir(newRoot); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("change the root: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("detach the root of the machine: %w", err)
	}
	return os.Chdir("/")
}

func mount(source, dir, system string, flags uintptr, options string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(source, dir, system, flags, options); err != nil {
		return fmt.Errorf("mount %s on %s: %w", source, dir, err)
	}
	return nil
}

// overlay shows a directory of the machine, without the mounts below it.
func overlay(dir string) error {
	layer, err := os.MkdirTemp(".", "")
	if err != nil {
		return err
	}
	if err := copyDir(dir, layer+"/upper"); err != nil {
		return err
	}
	if err := os.Mkdir(layer+"/work", 0o700); err != nil {
		return err
	}
	if err := os.Symlink(dir, layer+"/lower"); err != nil { // options cannot have every path
		return err
	}

	options := fmt.Sprintf("lowerdir=%[1]s/lower,upperdir=%[1]s/upper,workdir=%[1]s/work", layer)
	return mount("overlay", inside(dir), "overlay", unix.MS_NODEV, options)
}

// copyDir creates an empty directory with the owner and the mode of another one.
func copyDir(from, to string) error {
	var original unix.Stat_t
	if err := unix.Stat(from, &original); err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	if err := os.Mkdir(to, 0o700); err != nil {
		return err
	}
	if err := os.Chown(to, int(original.Uid), int(original.Gid)); err != nil {
		return err
	}
	return unix.Chmod(to, original.Mode&0o7777)
}

func (l *launch) showDisks() error {
	table, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return err
	}
	if err := overlay("/"); err != nil {
		return err
	}

	for _, dir := range localMounts(string(table), slices.Concat(unseen, l.Hide, []string{l.Dir})) {
		_ = overlay(dir) // it may be a file. A program that misses it fails, and the others need not
	}
	return nil
}

// localMounts returns the mount points of local file systems, parents first.
func localMounts(table string, except []string) (dirs []string) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		dir := unescape.Replace(fields[1])
		dirs = slices.DeleteFunc(dirs, func(covered string) bool { return covered == dir })

		isExcepted := slices.ContainsFunc(except, func(parent string) bool { return strings.HasPrefix(dir+"/", parent+"/") })
		hasPrograms := dir == "/usr" && fields[2] == "overlay" // as with systemd-sysext; other overlays are containers
		isLocal := hasPrograms || slices.Contains(localSystems, fields[2])
		if dir != "/" && !isExcepted && isLocal {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs
}

func mountKernel() error {
	for _, m := range []struct{ dir, system, options string }{
		{"/proc", "proc", ""},
		{"/sys", "sysfs", ""},
		{"/run", "tmpfs", "mode=0755"},
		{"/dev", "tmpfs", "mode=0755"},
		{"/dev/shm", "tmpfs", "mode=1777"},
		{"/dev/pts", "devpts", "newinstance,ptmxmode=0666"},
	} {
		if err := mount(m.system, inside(m.dir), m.system, unix.MS_NOSUID, m.options); err != nil {
			return err
		}
	}

	// Most of these settings are those of the whole machine.
	for _, name := range []string{"fs", "kernel", "vm"} {
		dir := inside("/proc/sys/" + name)
		for _, flags := range []uintptr{unix.MS_BIND, unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY} {
			if err := mount(dir, dir, "", flags, ""); err != nil {
				return err
			}
		}
	}
	return nil
}

// showDevices adds the devices that are no hardware.
func showDevices() error {
	for _, device := range []string{"/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom", "/dev/tty"} {
		var original unix.Stat_t
		if err := unix.Stat(device, &original); err != nil {
			return fmt.Errorf("%s: %w", device, err)
		}
		if err := unix.Mknod(inside(device), unix.S_IFCHR, int(original.Rdev)); err != nil {
			return fmt.Errorf("create %s: %w", device, err)
		}
		if err := os.Chmod(inside(device), 0o666); err != nil {
			return err
		}
	}

	for name, target := range map[string]string{
		"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2", "ptmx": "pts/ptmx",
	} {
		if err := os.Symlink(target, inside("/dev/"+name)); err != nil {
			return err
		}
	}
	return nil
}

// copyRun creates the directories of /run without their content, because programs expect their own.
func copyRun() error {
	entries, _ := os.ReadDir("/run") // a container may have none
	for _, entry := range entries {
		if !entry.IsDir() {
			continue
		}
		dir := "/run/" + entry.Name()
		if err := copyDir(dir, inside(dir)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// showGroups puts the groups of the sandbox in the places of the machine's hierarchies.
func (l *launch) showGroups() error {
	if err := mount("tmpfs", inside(groupsRoot), "tmpfs", 0, "mode=0755"); err != nil {
		return err
	}
	for _, group := range groupsOf(l.Dir) {
		if err := mount(group, inside(filepath.Dir(group)), "", unix.MS_BIND, ""); err != nil {
			return err
		}
	}
	return nil
}

// showOwn hides what it must. The command and the directory of the sandbox are visible wherever they are.
func (l *launch) showOwn() error {
	for _, dir := range l.Hide {
		dir, err := filepath.EvalSymlinks(dir)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := mount("tmpfs", inside(dir), "tmpfs", 0, "mode=0755"); err != nil {
			return err
		}
	}

	if !exists(inside(l.Args[0])) {
		if err := overlay(filepath.Dir(l.Args[0])); err != nil {
			return err
		}
	}
	return mount(l.Dir, inside(l.Dir), "", unix.MS_BIND, "")
}
