// Package rootfs turns the layers of a container image into a machine: a disk, a kernel and an initramfs.
//
// It trusts nothing in the image. It runs no program of it, writes only in a chroot of its tree, and reads only regular
// files whose links it has resolved inside that tree.
package rootfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	oci "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/instarhq/instar/sdk"
)

const (
	// spareBytes is the free space of a disk. The file is sparse, so it costs nothing on the node.
	spareBytes = 2 << 30
	// bytesPerInode is the usual ratio of ext4.
	bytesPerInode = 16 << 10
)

// Job says what to make.
type Job struct {
	Layers  []string // files, the lowest first
	Config  oci.ImageConfig
	MaxSize int64 // of all files in all layers

	// Disk, Kernel and Initramfs are the files to write. The temporary tree is beside Disk.
	Disk, Kernel, Initramfs string
}

// ErrTooLarge means that the layers unpack to more than Job.MaxSize.
var ErrTooLarge = errors.New("the image is too large")

// Make writes and syncs the files of a job. After an error, the caller must remove their directory.
func Make(ctx context.Context, job Job) (_ *Process, err error) {
	// Only root may enter it, because the tree has setuid programs.
	private, err := os.MkdirTemp(filepath.Dir(job.Disk), "tree-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(private)) }()

	if err := disinherit(private); err != nil {
		return nil, err
	}

	t := &tree{dir: filepath.Join(private, "root"), limit: job.MaxSize}
	if err := errors.Join(os.Mkdir(t.dir, 0o755), os.Chmod(t.dir, 0o755)); err != nil {
		return nil, err
	}
	for _, layer := range job.Layers {
		if err := t.unpackFile(ctx, layer); err != nil {
			return nil, err
		}
	}

	kernel, initramfs, err := t.checkSystem()
	if err != nil {
		return nil, err
	}
	process, err := t.readProcess(&job.Config)
	if err != nil {
		return nil, err
	}
	if err := t.addUnits(ctx); err != nil {
		return nil, err
	}

	if err := t.copyOut(kernel, job.Kernel); err != nil {
		return nil, err
	}
	if err := t.copyOut(initramfs, job.Initramfs); err != nil {
		return nil, err
	}
	return process, t.writeDisk(ctx, job.Disk)
}

// disinherit keeps a new directory from passing on what it has got from the node's storage: a default ACL, and a group.
// The files of the guest would keep them, and a user of the guest could then read /etc/shadow.
func disinherit(dir string) error {
	err := syscall.Removexattr(dir, "system.posix_acl_default")
	if err != nil && !errors.Is(err, syscall.ENODATA) && !errors.Is(err, syscall.ENOTSUP) {
		return fmt.Errorf("remove the default ACL of %s: %w", dir, err)
	}
	return os.Chmod(dir, 0o700) // without setgid
}

// writeDisk makes a file system without a journal, because a guest boots only once.
func (t *tree) writeDisk(ctx context.Context, path string) (err error) {
	const mib = 1 << 20
	size := (t.bytes + t.bytes/8 + spareBytes) / mib * mib
	disk, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, finish(disk)) }()
	if err := disk.Truncate(size); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", "-b", "4096", "-m", "0", "-O", "^has_journal",
		"-N", strconv.FormatInt(t.files+size/bytesPerInode, 10), "-d", t.dir, path)
	cmd.Env, cmd.SysProcAttr = []string{"LC_ALL=C"}, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // the signal comes when the starting thread ends
	defer runtime.UnlockOSThread()
	output, err := cmd.CombinedOutput()

	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case isFull(disk): // mkfs.ext4 does not report every write that has failed
		return fmt.Errorf("make the disk: %w", syscall.ENOSPC)
	case err != nil:
		return sdk.Unavailable(0, "make the disk with mkfs.ext4 of e2fsprogs: %w: %.300q", err, bytes.TrimSpace(output))
	}
	return nil
}

func isFull(file *os.File) bool {
	var system syscall.Statfs_t
	return syscall.Fstatfs(int(file.Fd()), &system) == nil && system.Blocks > 0 && system.Bavail == 0
}

// finish makes a file durable, and readable for QEMU.
func finish(file *os.File) error { return errors.Join(file.Chmod(0o444), file.Sync(), file.Close()) }

func refuse(format string, args ...any) error {
	return sdk.InvalidConfig("artifact.source", format, args...)
}
