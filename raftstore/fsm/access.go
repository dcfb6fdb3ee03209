package fsm

import (
	"context"
	"errors"
	"fmt"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
)

// access is how long work reaches a file: in steps, each with a transaction of its own. One long transaction would keep
// bbolt from using freed pages again. The views show only the file, without the changes in memory.
type access struct {
	read  func(step func(*view) error) error
	write func(step func(*view) error) error // nil: the file must not change
	rest  func()                             // is called between steps; nil: the work uses all cores
}

// fileView returns the view of a transaction alone.
func fileView(tx *bolt.Tx) (*view, error) {
	position, err := readPosition(tx)
	if err != nil {
		return nil, err
	}
	identity, err := readIdentity(tx)
	if err != nil {
		return nil, err
	}
	return &view{tx: tx, position: position, identity: identity, limit: position.Seq, blocks: &blockCache{}}, nil
}

func runStep(ctx context.Context, tx *bolt.Tx, step func(*view) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return catch(func() error {
		v, err := fileView(tx)
		if err != nil {
			return err
		}
		return step(v)
	})
}

// accessTx reads everything from one transaction.
func accessTx(ctx context.Context, tx *bolt.Tx) access {
	return access{read: func(step func(*view) error) error { return runStep(ctx, tx, step) }}
}

// accessClosed opens a file that no machine uses, after a check of its pages.
func accessClosed(ctx context.Context, path string, readOnly bool, work func(access) error) error {
	return guard(path, func() error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		if info.Size() < int64(2*os.Getpagesize()) {
			return damaged("it has only %d bytes", info.Size())
		}
		if err := checkPages(path); err != nil {
			return err
		}

		db, err := bolt.Open(path, 0o600, &bolt.Options{
			ReadOnly: readOnly, NoFreelistSync: true, FreelistType: bolt.FreelistMapType, Timeout: lockPatience,
			NoStatistics: true,
		})
		if err != nil {
			return err
		}
		a := access{read: func(step func(*view) error) error {
			return db.View(func(tx *bolt.Tx) error { return runStep(ctx, tx, step) })
		}}
		if !readOnly {
			a.write = func(step func(*view) error) error {
				return db.Update(func(tx *bolt.Tx) error { return runStep(ctx, tx, step) })
			}
		}

		// Not deferred, because Close after a panic would wait for the transaction that panicked.
		err = db.View(checkBuckets)
		if err == nil {
			err = work(a)
		}
		return errors.Join(err, db.Close())
	})
}

func errReplaced() error {
	return core.Errorf(core.CodeUnavailable, "the state file was replaced or closed in the meantime")
}

func (m *Machine) currentFile() *file {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.file
}

// access reaches a file of the machine. Its steps fail when the machine has another one. The caller holds upkeep.
func (m *Machine) access(ctx context.Context, f *file, rest func()) access {
	read := func(step func(*view) error) error {
		v, err := m.acquire()
		if err != nil {
			return err
		}
		defer v.release()
		if v.file != f {
			return errReplaced()
		}
		return runStep(ctx, v.tx, step)
	}
	return access{read: read, rest: rest, write: func(step func(*view) error) error { return m.write(ctx, f, step) }}
}

// write changes the file between two flushes. A step that fails has written nothing. A commit that fails stops the
// machine, like that of a flush.
func (m *Machine) write(ctx context.Context, f *file, step func(*view) error) error {
	m.flush.Lock()
	defer m.flush.Unlock()
	if err := m.Failure(); err != nil {
		return err
	}
	if f == nil || m.currentFile() != f {
		return errReplaced()
	}

	tx, err := f.Begin(true)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // without effect after a commit
	if err := runStep(ctx, tx, step); err != nil {
		return err
	}

	// Such a commit has more scattered pages than a flush.
	defer m.watchDisk(4 * m.options.Stall)()
	if err := guard(m.path, tx.Commit); err != nil {
		m.stop(fmt.Errorf("write %w", err))
	}
	return m.Failure()
}
