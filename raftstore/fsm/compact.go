package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/durable"
)

const (
	compactSuffix = ".compact"
	// compactStepBytes is the size of one transaction of the copy. Raft's log waits for the same disk.
	compactStepBytes = 8 << 20
	// minFreedBytes is the least gain for which a file is copied.
	minFreedBytes = 4 * growBytes
	// reserveBytes is what packing and compaction leave free on the disk, for flushes and Raft's log.
	reserveBytes = 128 << 20
)

// checkRoom returns an error if optional work could fill the disk, because a failed write stops the machine.
func (m *Machine) checkRoom(needed int64) error {
	var disk unix.Statfs_t
	if err := unix.Statfs(m.path, &disk); err != nil {
		return fmt.Errorf("measure the disk of %s: %w", m.path, err)
	}
	free, wanted := disk.Bavail*uint64(disk.Bsize), uint64(needed+reserveBytes)
	if disk.Blocks > 0 && free < wanted {
		return core.Errorf(core.CodeUnavailable, "the disk of %s has %d MiB free, and %d MiB are needed",
			m.path, free>>20, wanted>>20)
	}
	return nil
}

// Compact replaces the file by a copy without its free pages, if those are more than a third of it. bbolt itself never
// shrinks a file. It returns the bytes that it has freed. Meanwhile reads continue, and so does Apply, up to
// Options.PendingBytes. After an error or a crash, one of the two complete files is in place.
func (m *Machine) Compact(ctx context.Context) (freed int64, err error) {
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	f := m.currentFile()
	var size, used int64
	err = m.access(ctx, f, nil).read(func(v *view) error {
		stats := v.tx.Cursor().Bucket().Stats() // of the root, with all buckets
		size, used = v.tx.Size(), int64(stats.BranchAlloc+stats.LeafAlloc)
		return nil
	})
	if err != nil || size-used < max(size/3, minFreedBytes) {
		return 0, err
	}
	if err := m.checkRoom(used); err != nil {
		return 0, err
	}

	m.flush.Lock()
	defer m.flush.Unlock()
	if err := m.Failure(); err != nil {
		return 0, err
	}
	if m.currentFile() != f {
		return 0, errReplaced()
	}

	path := m.path + compactSuffix
	defer func() { _ = os.Remove(path) }() // the next start does it, too
	if err := writeCompactCopy(ctx, f.DB, path); err != nil {
		return 0, err
	}
	if err := m.switchToCopy(f, path); err != nil {
		m.stop(fmt.Errorf("replace %s by its compact copy: %w", m.path, err))
		return 0, m.Failure()
	}
	return size - used, nil
}

// writeCompactCopy copies a file that does not change meanwhile, and compares the copy with it.
func writeCompactCopy(ctx context.Context, from *bolt.DB, path string) error {
	err := guard(path, func() error {
		to, err := bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true, FreelistType: bolt.FreelistMapType})
		if err != nil {
			return err
		}
		to.AllocSize = growBytes
		if err := bolt.Compact(to, from, compactStepBytes); err != nil {
			return errors.Join(err, to.Close())
		}

		// A damaged first page takes bbolt back by one commit. That state must be complete, too.
		err = to.Update(func(*bolt.Tx) error { return nil })
		return errors.Join(err, to.Close())
	})
	if err != nil {
		return err
	}

	return accessClosed(ctx, path, true, func(a access) error {
		return a.read(func(v *view) error {
			return from.View(func(original *bolt.Tx) error { return compareBuckets(original.Cursor(), v.tx.Cursor()) })
		})
	})
}

func compareBuckets(a, b *bolt.Cursor) error {
	key, value := a.First()
	otherKey, otherValue := b.First()
	for key != nil || otherKey != nil {
		if !bytes.Equal(key, otherKey) || !bytes.Equal(value, otherValue) {
			return damaged("it differs from the original at key %q", key)
		}
		if value == nil { // a bucket
			if err := compareBuckets(a.Bucket().Bucket(key).Cursor(), b.Bucket().Bucket(key).Cursor()); err != nil {
				return err
			}
		}
		key, value = a.Next()
		otherKey, otherValue = b.Next()
	}
	return nil
}

// switchToCopy continues with a file of the same content. Unlike Install, it keeps the changes in memory.
func (m *Machine) switchToCopy(old *file, path string) error {
	if err := durable.Rename(path, m.path); err != nil {
		return err
	}
	now, err := openFile(m.path)
	if err != nil {
		return err
	}
	now.file.damage.Store(old.damage.Load())

	m.mu.Lock()
	defer m.mu.Unlock()
	m.file = now.file
	m.old.Go(func() { _ = old.close() }) // the file is not needed any more
	return nil
}
