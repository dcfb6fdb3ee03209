package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Disk is an ext4 in a file, which may be broken. Only MountDisk makes one, so no file system of the machine is frozen.
type Disk struct {
	image, dir string
}

// MountDisk makes a file system in the new file image, and mounts it on a directory.
func MountDisk(ctx context.Context, image, dir string) (*Disk, error) {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, err
	}

	d := &Disk{image: image, dir: dir}
	if err := runProgram(ctx, "mkfs.ext4", "-q", image, "1G"); err != nil {
		return nil, err
	}
	if err := d.mount(ctx); err != nil {
		return nil, err
	}
	return d, errors.Join(os.Remove(filepath.Join(dir, "lost+found")), os.Chmod(dir, 0o711))
}

func (d *Disk) mount(ctx context.Context) error {
	return runProgram(ctx, "mount", "-o", "loop,errors=remount-ro", d.image, d.dir)
}

// Freeze makes every write hang in the kernel, until Thaw.
func (d *Disk) Freeze(ctx context.Context) error {
	return runProgram(ctx, "fsfreeze", "--freeze", d.dir)
}

// Thaw lets the writes go on. It does nothing if the disk is not frozen.
func (d *Disk) Thaw() {
	_ = runProgram(context.Background(), "fsfreeze", "--unfreeze", d.dir)
}

// Abort makes the file system read-only, as ext4 does after an error of its device.
func (d *Disk) Abort(ctx context.Context) error {
	return runProgram(ctx, "mount", "-o", "remount,abort", d.dir)
}

// Repair mounts the disk again, as a restart of its machine would. Its users must have ended.
func (d *Disk) Repair(ctx context.Context) error {
	if err := unix.Unmount(d.dir, unix.MNT_DETACH); err != nil {
		return err
	}

	// A mount namespace of another test may hold the aborted file system, and the same file would lead to it again.
	broken := d.image
	d.image += "+"
	if err := runProgram(ctx, "cp", "--sparse=always", broken, d.image); err != nil {
		return err
	}
	return errors.Join(os.Remove(broken), d.mount(ctx))
}

// Unmount ends the disk, also while processes use it.
func (d *Disk) Unmount() error {
	d.Thaw()
	return unix.Unmount(d.dir, unix.MNT_DETACH)
}

func runProgram(ctx context.Context, command ...string) error {
	out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%v: %w: %s", command, err, out)
	}
	return nil
}
