// Package btrfs creates subvolumes and their snapshots, and sends them to other machines, with the program btrfs.
// It also finds the changed ranges of a file without reading it.
package btrfs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// rootInode is the inode of the top directory of every subvolume.
const rootInode = 256

// IsUsable reports whether a directory is on btrfs, and this process has the program and the rights for it.
func IsUsable(dir string) bool {
	if os.Geteuid() != 0 || !Has(dir) {
		return false
	}
	_, err := exec.LookPath("btrfs")
	return err == nil
}

// Has reports whether a path is on btrfs.
func Has(dir string) bool {
	var system unix.Statfs_t
	return unix.Statfs(dir, &system) == nil && system.Type == unix.BTRFS_SUPER_MAGIC
}

// HasFile reports whether an open file is on btrfs.
func HasFile(f *os.File) bool {
	var system unix.Statfs_t
	return unix.Fstatfs(int(f.Fd()), &system) == nil && system.Type == unix.BTRFS_SUPER_MAGIC
}

// IsSubvolume reports whether a path is the top of a subvolume or of a snapshot. It follows no link at its end.
func IsSubvolume(path string) bool {
	var stat unix.Stat_t
	return unix.Lstat(path, &stat) == nil && stat.Ino == rootInode && Has(path)
}

// MayHaveSubvolumes reports whether a subvolume has others inside it, or that cannot be read.
func MayHaveSubvolumes(path string) bool {
	dir, err := os.Open(path)
	if err != nil {
		return true
	}
	defer func() { _ = dir.Close() }() // only read

	var found struct { // btrfs_ioctl_get_subvol_rootref_args
		_     [511]uint64
		count uint8
	}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), getRootRefs, uintptr(unsafe.Pointer(&found)))
	return errno != 0 || found.count > 0
}

// Create creates an empty subvolume.
func Create(ctx context.Context, path string) error {
	return run(ctx, nil, nil, "subvolume", "create", path)
}

// Snapshot takes a read-only snapshot. It has one instant of the subvolume, as after a power cut.
func Snapshot(ctx context.Context, from, to string) error {
	return run(ctx, nil, nil, "subvolume", "snapshot", "-r", from, to)
}

// Clone takes a snapshot that can be written, renamed and emptied like a directory.
func Clone(ctx context.Context, from, to string) error {
	return run(ctx, nil, nil, "subvolume", "snapshot", from, to)
}

// Delete deletes a subvolume, even a read-only one.
func Delete(ctx context.Context, path string) error {
	return run(ctx, nil, nil, "subvolume", "delete", path)
}

// reclaimLimit is how long Reclaim waits. btrfs goes on afterwards.
const reclaimLimit = 5 * time.Second

// Reclaim frees the space of deleted subvolumes. By itself, btrfs begins that only every 30 seconds.
func Reclaim(ctx context.Context, dir string) error {
	var deleted bytes.Buffer
	if err := run(ctx, nil, &deleted, "subvolume", "list", "-d", dir); err != nil || deleted.Len() == 0 {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, reclaimLimit)
	defer cancel()
	for _, what := range []string{"filesystem", "subvolume", "filesystem"} { // begin, wait, and commit
		if err := run(ctx, nil, nil, what, "sync", dir); err != nil {
			return err
		}
	}
	return nil
}

// Send writes a read-only snapshot as a stream. With a parent, which the receiver must have, it writes only the
// differences.
func Send(ctx context.Context, stream io.Writer, snapshot, parent string) error {
	if parent == "" {
		return run(ctx, nil, stream, "send", "-q", snapshot)
	}
	return run(ctx, nil, stream, "send", "-q", "-p", parent, snapshot)
}

// Receive reads a stream to its end, and creates its snapshot in dir, under the name that it had. The stream cannot
// write outside of dir. If it ends between two commands, Receive may succeed with a part of the data: the caller must
// check that it was complete.
func Receive(ctx context.Context, stream io.Reader, dir string) error {
	return run(ctx, stream, nil, "receive", "-q", "--chroot", dir)
}

func run(ctx context.Context, in io.Reader, out io.Writer, args ...string) error {
	var messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "btrfs", args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = []string{"LC_ALL=C"}, in, out, &messages
	err := cmd.Run()
	if err != nil {
		return fmt.Errorf("btrfs %s: %w: %.600s", args[0], err, strings.Join(strings.Fields(messages.String()), " "))
	}
	return nil
}
