package rootfs

import (
	"archive/tar"
	"bytes"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/instarhq/instar/sdk/kit/english"
)

// installLine makes an image of Debian bootable.
const installLine = "RUN apt-get update && apt-get install -y --no-install-recommends " +
	"linux-image-cloud-amd64 systemd-sysv dbus systemd-resolved"

// checkSystem returns the newest kernel with its initramfs. It refuses an image that could not boot, find names, or
// stop in order.
func (t *tree) checkSystem() (kernel, initramfs string, err error) {
	var missing []string
	need := func(what string, has bool) {
		if !has {
			missing = append(missing, what)
		}
	}

	release := t.newestKernel()
	initramfs = t.first("/boot/initrd.img-"+release, "/boot/initramfs-"+release+".img")
	need("a kernel", release != "")
	need("an initramfs for its kernel", release == "" || initramfs != "")

	hasSystemd := filepath.Base(t.file("/sbin/init")) == "systemd"
	need("systemd as /sbin/init", hasSystemd)
	if hasSystemd {
		// The power button reaches systemd through logind and D-Bus.
		need("dbus", t.first("/usr/bin/dbus-daemon", "/usr/bin/dbus-broker") != "")
		for _, name := range []string{"systemd-logind", "systemd-networkd", "systemd-resolved"} {
			need(name, t.file("/lib/systemd/"+name) != "")
		}
	}

	if len(missing) > 0 {
		return "", "", refuse("the image lacks %s, so it cannot run as a virtual machine. "+
			"With Debian as its base, add this line to the Dockerfile: %s", english.And(missing), installLine)
	}
	return "/boot/vmlinuz-" + release, initramfs, nil
}

var digits = regexp.MustCompile(`\d+`)

// newestKernel returns a release such as 6.1.0-10-cloud-amd64; empty: the image has no kernel.
func (t *tree) newestKernel() (newest string) {
	sortable := func(release string) string {
		return digits.ReplaceAllStringFunc(release, func(number string) string { return fmt.Sprintf("%020s", number) })
	}

	entries, _ := os.ReadDir(t.find("/boot", fs.ModeDir)) // it may have none
	for _, entry := range entries {
		release, isKernel := strings.CutPrefix(entry.Name(), "vmlinuz-")
		if isKernel && t.file("/boot/"+entry.Name()) != "" && sortable(release) > sortable(newest) {
			newest = release
		}
	}
	return newest
}

//go:embed added
var added embed.FS

const units = "etc/systemd/system/"

// additions are a last layer. An entry is a file of the folder added, a link, or empty. The prefix .wh. deletes.
var additions = []struct{ path, file, link string }{
	{path: "etc/systemd/network/90-instar.network", file: "instar.network"},
	{path: units + "instar-prepare.service", file: "instar-prepare.service"},
	{path: units + "instar-run.service", file: "instar-run.service"},
	{path: units + "sysinit.target.requires/instar-prepare.service", link: "../instar-prepare.service"},
	{path: units + "multi-user.target.wants/instar-run.service", link: "../instar-run.service"},
	{path: units + "systemd-tmpfiles-setup.service.d/instar.conf", file: "tmpfiles.conf"},

	// An engine would provide these.
	{path: "etc/hosts", file: "hosts"},
	{path: "etc/hostname"},
	{path: "etc/resolv.conf", link: "../run/systemd/resolve/resolv.conf"},

	// Each guest makes its own id, unless it finds that of D-Bus.
	{path: "etc/machine-id"},
	{path: "var/lib/dbus/.wh.machine-id"},

	// An image has these secrets of one machine if it was made from a system that has run.
	{path: "var/lib/systemd/.wh.random-seed"},
	{path: "var/lib/systemd/.wh.credential.secret"},

	// With this file, systemd would take the machine for a container.
	{path: ".wh..dockerenv"},
}

// addUnits makes the system configure its network, and run the scripts of the seed. As a layer, these files pass the
// chroot, wherever the links of the image lead.
func (t *tree) addUnits(ctx context.Context) error {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, a := range additions {
		content, _ := added.ReadFile("added/" + a.file) // none without a name
		header := &tar.Header{Name: a.path, Mode: 0o644, Size: int64(len(content)), Linkname: a.link}
		if a.link != "" {
			header.Typeflag = tar.TypeSymlink
		}

		if err := w.WriteHeader(header); err != nil {
			return err
		}
		if _, err := w.Write(content); err != nil {
			return err
		}
	}

	if err := w.Close(); err != nil {
		return err
	}
	return t.unpack(ctx, &layer)
}

// KernelArgs returns the arguments with which such a disk boots. Only user data needs cloud-init, which then starts the
// command itself, after its own work.
func KernelArgs(hasUserData bool) string {
	// As under Docker, each user may bind any port and send pings, and /tmp is that of the image.
	const asInContainer = `sysctl.net.ipv4.ip_unprivileged_port_start=0 sysctl.net.ipv4.ping_group_range="0 2147483647" ` +
		"systemd.mask=tmp.mount "
	const always = "root=/dev/vda rootfstype=ext4 rw fsck.mode=skip noresume quiet systemd.show_status=no " + asInContainer
	if hasUserData {
		return always + "systemd.mask=instar-run.service"
	}
	return always + "cloud-init=disabled"
}
