package fsm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// WriteTo writes a copy of the file with everything that was applied before the call, and returns its position. It does
// not block the machine. begin, if not nil, is called before the first byte.
func (m *Machine) WriteTo(
	w io.Writer, begin func(position Position, configuration []byte, identity Identity, size int64) error,
) error {
	if err := m.Flush(); err != nil {
		return err
	}
	return m.view(func(v *view) error {
		tx := v.tx
		configuration, position, err := snapshotOf(tx)
		if err != nil {
			return err
		}
		identity, err := readIdentity(tx)
		if err != nil {
			return err
		}
		if begin != nil {
			if err := begin(position, configuration, identity, tx.Size()); err != nil {
				return err
			}
		}
		if _, err := tx.WriteTo(w); err != nil {
			return fmt.Errorf("copy %s: %w", m.path, err)
		}
		return nil
	})
}

// Incoming is a new file that will replace the machine's.
type Incoming struct {
	path string
	file *os.File
}

// NewIncoming creates a file in the directory of the machine's. Its name ends with suffix. It replaces a remaining file
// with this name.
func (m *Machine) NewIncoming(suffix string) (*Incoming, error) {
	path := m.path + "." + suffix
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	return &Incoming{path: path, file: file}, nil
}

// Write appends to the file.
func (in *Incoming) Write(data []byte) (int, error) { return in.file.Write(data) }

// Path returns the path of the file.
func (in *Incoming) Path() string { return in.path }

// Abort deletes the file.
func (in *Incoming) Abort() error { return errors.Join(in.file.Close(), os.Remove(in.path)) }

// Verify ends writing and verifies the complete file.
func (in *Incoming) Verify() error {
	err := errors.Join(in.file.Sync(), in.file.Close())
	if err == nil {
		err = checkFile(in.path, 1<<62)
	}
	if err != nil {
		return errors.Join(err, os.Remove(in.path))
	}
	return nil
}

// Place sets the position of the verified file in Raft's log: it replaces all entries up to index.
func (in *Incoming) Place(index, term uint64, configuration []byte, configIndex uint64) error {
	return in.update(func(tx *bolt.Tx) error {
		position, err := readPosition(tx)
		if err != nil {
			return err
		}
		position.RaftIndex, position.RaftTerm, position.ConfigIndex, position.Installed = index, term, configIndex, index
		state := tx.Bucket(bucketState)
		if err := state.Put(keyConfiguration, seal(append([]byte(nil), configuration...))); err != nil {
			return err
		}
		return state.Put(keyPosition, position.encode())
	})
}

// Rename gives the verified file another identity, and appends the record that lineage creates from the old one. Both
// are in one transaction.
func (in *Incoming) Rename(identity Identity, lineage func(old core.TreeHead, lastTime int64) ([]byte, error)) error {
	return in.update(func(tx *bolt.Tx) error {
		position, err := readPosition(tx)
		if err != nil {
			return err
		}
		old, err := readIdentity(tx)
		if err != nil {
			return err
		}
		raw, err := lineage(core.TreeHead{Origin: old.Origin(), Size: position.Seq, Root: position.Root}, position.Time)
		if err != nil {
			return err
		}
		nodes := func(level uint, index uint64) (core.Hash, error) { return treeNode(tx, level, index) }
		tree, err := audit.FrontierAt(nodes, position.Seq)
		if err != nil {
			return err
		}
		if err := writeIdentity(tx, identity); err != nil {
			return err
		}
		p := newPending(position)
		b := newBatch(&view{tx: tx, layers: []*pending{p}, position: position, identity: identity}, p, tree)
		outcome, err := b.record(raw)
		if err := errors.Join(err, outcome.Err); err != nil {
			return err
		}
		b.finish()
		p.position = b.position
		return p.write(tx)
	})
}

func (in *Incoming) update(change func(tx *bolt.Tx) error) error {
	return guard(in.path, func() error {
		db, err := bolt.Open(in.path, 0o600, &bolt.Options{
			NoFreelistSync: true, FreelistType: bolt.FreelistMapType, Timeout: lockPatience,
		})
		if err != nil {
			return err
		}
		return errors.Join(db.Update(change), db.Close())
	})
}

// Remove deletes the verified file.
func (in *Incoming) Remove() error { return os.Remove(in.path) }

// Head returns the identity and the tree head of the verified file.
func (in *Incoming) Head() (identity Identity, head core.TreeHead, err error) {
	err = in.read(func(v *view) error {
		identity, head = v.identity, core.TreeHead{Origin: v.identity.Origin(), Size: v.position.Seq, Root: v.position.Root}
		return nil
	})
	return identity, head, err
}

// List returns all objects of a kind in the verified file, like Machine.List.
func (in *Incoming) List(
	_ context.Context, kind core.Kind, prefix string, at uint64,
) (objects []core.Object, err error) {
	err = in.read(func(v *view) (err error) {
		objects, err = v.list(kind, prefix, at)
		return err
	})
	return objects, err
}

func (in *Incoming) read(look func(*view) error) error {
	return guard(in.path, func() error {
		db, err := bolt.Open(in.path, 0o600, &bolt.Options{ReadOnly: true, Timeout: lockPatience})
		if err != nil {
			return err
		}
		err = db.View(func(tx *bolt.Tx) error {
			position, err := readPosition(tx)
			if err != nil {
				return err
			}
			identity, err := readIdentity(tx)
			if err != nil {
				return err
			}
			return look(&view{tx: tx, position: position, identity: identity, limit: position.Seq})
		})
		return errors.Join(err, db.Close())
	})
}

// Install replaces the machine's file, and drops the changes that the old one does not have yet. Current readers finish
// with the old file. Feeds detect the replacement by the epoch. After a crash the machine opens with one of the two
// complete files.
func (m *Machine) Install(in *Incoming) error {
	m.flush.Lock()
	defer m.flush.Unlock()
	if err := m.Failure(); err != nil {
		return err
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.isClosed() {
		return errClosed()
	}
	err := durable.Rename(in.path, m.path)
	var now *opened
	if err == nil {
		now, err = openFile(m.path)
	}
	if err != nil {
		err = fmt.Errorf("install %s: %w", m.path, err)
		m.stop(err)
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.file                        // not nil, because Close needs flush
	m.old.Go(func() { _ = old.close() }) // the file is not needed any more
	m.use(now)
	m.epoch++
	close(m.changed)
	m.changed = make(chan struct{})
	return nil
}
