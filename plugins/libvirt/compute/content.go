package compute

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/instarhq/instar/plugins/libvirt/image"
	"github.com/instarhq/instar/sdk"
)

const (
	missingGuestfish = "guestfish, which reads disks, is not installed (Debian: guestfish)"
	importAdvice     = "to give instar the packages yourself: instar sbom import FILE -of SERVICE"
)

// ReadContent implements sdk.ContentReader.
func (t *target) ReadContent(ctx context.Context, digest string, w io.Writer) error {
	return t.images.WriteContent(digest, w, func(i image.Image, files io.Writer) error {
		return t.readDisk(ctx, i, files)
	})
}

// readDisk writes the files of the system on a disk as a tar archive. The node never mounts the disk: guestfish does
// that in a small guest without a network, as QEMU's user.
func (t *target) readDisk(ctx context.Context, i image.Image, w io.Writer) error {
	if _, err := exec.LookPath("guestfish"); err != nil {
		return sdk.Unavailable(0, "%s; %s", missingGuestfish, importAdvice)
	}
	h, err := t.probeHost(ctx)
	if err != nil {
		return err
	}
	cache := filepath.Join(t.home, "guestfish")
	if err := errors.Join(os.MkdirAll(cache, 0o700), os.Chown(cache, h.uid, h.gid)); err != nil {
		return err
	}

	var complaints sdk.HealthOutput
	cmd := exec.CommandContext(ctx, "guestfish", "--ro", "--format="+i.DiskFormat, "-a", i.Disk, "-i", "tar-out", "/", "-")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = "/", guestfishEnv(h, cache), w, &complaints
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: h.credential(), Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = readTimeout
	err = cmd.Run()

	cause, _, _ := strings.Cut(strings.TrimSpace(complaints.String()), "\n")
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return sdk.Unavailable(0, "guestfish cannot read the disk (%w): %.250s; %s", err, cause, importAdvice)
	case strings.Contains(complaints.String(), "could not be mounted"):
		return sdk.Unavailable(0, "guestfish cannot read all file systems of the disk: %.250s; %s", cause, importAdvice)
	}
	return nil
}

// guestfishEnv makes guestfish start QEMU itself, and keep its files in cache.
func guestfishEnv(h *host, cache string) []string {
	env := []string{
		"LC_ALL=C", "HOME=" + cache, "LIBGUESTFS_BACKEND=direct", "LIBGUESTFS_CACHEDIR=" + cache,
		"LIBGUESTFS_TMPDIR=" + cache, "PATH=" + os.Getenv("PATH"),
	}
	if h.withoutKVM != "" {
		env = append(env, "LIBGUESTFS_BACKEND_SETTINGS=force_tcg")
	}
	return env
}

// credential returns QEMU's user with its groups, of which one may open /dev/kvm; nil if libvirt names no user.
func (h *host) credential() *syscall.Credential {
	if h.uid < 0 {
		return nil
	}
	c := &syscall.Credential{Uid: uint32(h.uid), Gid: uint32(h.gid)}
	account, err := user.LookupId(strconv.Itoa(h.uid))
	if err != nil {
		return c
	}

	groups, _ := account.GroupIds() // without them, guestfish emulates
	for _, group := range groups {
		if id, err := strconv.ParseUint(group, 10, 32); err == nil {
			c.Groups = append(c.Groups, uint32(id))
		}
	}
	return c
}
