package sandboxed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core/feature/backup/drill"
)

// guestAddress is where guests reach the node, because its loopback addresses would be their own. The network is
// reserved for tests.
const guestAddress = "198.18.0.1"

// guestTarget has the attributes that sdk.CapGuests names. Production has accepted the size of each image, and the
// drill watches its disk itself.
var guestTarget = map[string]string{"address": guestAddress, "max_image_size": "1PiB"}

const (
	// libvirtConfig lets only root connect. A sandbox has no polkit.
	libvirtConfig = `auth_unix_rw = "none"
unix_sock_rw_perms = "0700"
unix_sock_ro_perms = "0700"
`
	// With qemuConfig, QEMU still runs as its own user. Profiles of AppArmor would outlast the sandbox, and the control
	// groups of the sandbox limit all guests already.
	qemuConfig = `security_driver = "none"
cgroup_controllers = []
namespaces = []
`
)

// startHypervisor starts a private libvirt, whose guests have their disks in dir.
func startHypervisor(ctx context.Context, dir string) error {
	daemon := drill.Hypervisor()
	if err := replaceLibvirtFiles(dir, daemon); err != nil {
		return fmt.Errorf("prepare libvirt in the sandbox: %w", err)
	}
	if err := addKVM(); err != nil {
		return fmt.Errorf("create /dev/kvm in the sandbox: %w", err)
	}
	if err := addAddress(ctx, guestAddress); err != nil {
		return err
	}

	for _, name := range []string{"virtlogd", daemon} {
		listens := func(context.Context) bool {
			_, err := os.Stat("/run/libvirt/" + strings.Replace(name, "libvirtd", "libvirt", 1) + "-sock")
			return err == nil
		}

		// QEMU's user cannot enter the directories that the other variables name.
		cmd := exec.Command(name)
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
		if err := startBackend(ctx, dir, cmd, listens); err != nil {
			return err
		}
	}
	return nil
}

// replaceLibvirtFiles hides the domains, networks, pools and hooks of the machine, which libvirt would start.
func replaceLibvirtFiles(dir, daemon string) error {
	for _, own := range []string{"/etc/libvirt", "/var/lib/libvirt", "/var/log/libvirt", "/var/cache/libvirt"} {
		if err := os.MkdirAll(own, 0o755); err != nil {
			return err
		}
		if err := unix.Mount("tmpfs", own, "tmpfs", 0, "mode=0755"); err != nil {
			return fmt.Errorf("cover %s: %w", own, err)
		}
	}
	for name, text := range map[string]string{daemon: libvirtConfig, "qemu": qemuConfig} {
		if err := os.WriteFile("/etc/libvirt/"+name+".conf", []byte(text), 0o600); err != nil {
			return err
		}
	}

	// All else is in memory.
	const images = "/var/lib/libvirt/images"
	onDisk := filepath.Join(dir, "guests")
	for _, path := range []string{onDisk, images} {
		if err := os.Mkdir(path, 0o711); err != nil {
			return err
		}
	}
	return unix.Mount(onDisk, images, "", unix.MS_BIND, "")
}

// addKVM gives the sandbox the accelerator of its machine. Without one, the driver emulates.
func addKVM() error {
	numbers, _ := os.ReadFile("/sys/class/misc/kvm/dev")
	var major, minor uint32
	if found, _ := fmt.Sscanf(string(numbers), "%d:%d", &major, &minor); found < 2 {
		return nil
	}

	if err := unix.Mknod("/dev/kvm", unix.S_IFCHR, int(unix.Mkdev(major, minor))); err != nil {
		return err
	}
	return os.Chmod("/dev/kvm", 0o666)
}
