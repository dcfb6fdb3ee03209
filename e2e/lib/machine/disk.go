package machine

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// EXT4_IOC_SHUTDOWN, and its flag that writes neither the data nor the journal.
const (
	shutdown     = 0x8004587d
	withoutFlush = 2
)

const mountScript = `mount -o loop,noinit_itable "$0.img" "$0"`

// MountDisk mounts a new file system at dir. It loses all that is not synced when the power goes.
func (m *Machine) MountDisk(ctx context.Context, dir string) error {
	create := `mkdir "$0"; mkfs.ext4 -q -E lazy_journal_init "$0.img" 16G; `
	if _, err := Execute(ctx, "sh", "-ec", create+mountScript, dir); err != nil {
		return err
	}

	m.disk = dir
	return nil
}

// dropUnsynced mounts the disk again, with only what has reached it.
func (m *Machine) dropUnsynced(ctx context.Context) error {
	root, err := os.Open(m.disk)
	if err != nil {
		return err
	}
	err = unix.IoctlSetPointerInt(int(root.Fd()), shutdown, withoutFlush)
	if err := errors.Join(err, root.Close()); err != nil {
		return fmt.Errorf("shutting down the disk of %s: %w", m.Name, err)
	}

	// Other mount namespaces keep the old file system alive, so the new one needs another file.
	renew := `cp --sparse=always "$0.img" "$0.new"; umount -l "$0"; mv "$0.new" "$0.img"; `
	_, err = Execute(ctx, "sh", "-ec", renew+mountScript, m.disk)
	return err
}
