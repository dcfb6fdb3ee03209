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

// WriteChecked is WriteTo that first checks exactly what it will copy, like Verify. begin gets the result, and can
// refuse the copy.
func (m *Machine) WriteChecked(
	ctx context.Context, w io.Writer, begin func(head core.TreeHead, size int64, damage Damage) error,
) error {
	if err := m.Flush(); err != nil {
		return err
	}
	return m.view(func(v *view) error {
		damage, err := v.check(ctx)
		if err != nil {
			return err
		}
		copied, err := fileView(v.tx)
		if err != nil {
			return err
		}

		if err := begin(copied.head(), v.tx.Size(), damage); err != nil {
			return err
		}
		if _, err := v.tx.WriteTo(w); err != nil {
			return fmt.Errorf("copy %s: %w", m.path, err)
		}
		return nil
	})
}

// Incoming is a new file that will replace the machine's.
type Incoming struct {
	path   string
	file   *os.File
	damage *Damage // what Mend has left; a pointer keeps the type comparable
}

// NewIncoming creates a file in the directory of the machine's. Its name ends with suffix. It replaces a remaining file
// with this name.
func (m *Machine) NewIncoming(suffix string) (*Incoming, error) {
	return NewIncoming(m.path + "." + suffix)
}

// NewIncoming is Machine.NewIncoming for a file at any path, which is only examined.
func NewIncoming(path string) (*Incoming, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	return &Incoming{path: path, file: file, damage: &Damage{}}, nil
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
		err = checkFile(in.path, true)
	}
	if err != nil {
		return errors.Join(err, os.Remove(in.path))
	}
	return nil
}

// Mend is Verify that repairs the file like Machine.Mend, and returns the damage that is left. Only a file that is
// broken is an error.
func (in *Incoming) Mend(ctx context.Context, sources ...Source) (Damage, error) {
	if err := errors.Join(in.file.Sync(), in.file.Close()); err != nil {
		return Damage{}, errors.Join(err, in.Remove())
	}
	result, err := mendFile(ctx, in.path, sources...)
	if err != nil {
		return Damage{}, errors.Join(err, in.Remove())
	}
	in.damage = &result.Left
	return result.Left, nil
}

// AcceptDamage is Machine.AcceptDamage for the damage that Mend has left.
func (in *Incoming) AcceptDamage() error {
	if !in.damage.IsUsable() || len(in.damage.Records) == 0 {
		return in.damage.Err()
	}
	in.damage = &Damage{Holes: in.damage.Lost()}
	return in.update(func(tx *bolt.Tx) error { return writeHoles(tx, in.damage.Holes) })
}

// AsSource ends writing, and calls use with the file as a Source. The file may have damaged records itself.
func (in *Incoming) AsSource(ctx context.Context, use func(Source)) error {
	if err := in.file.Close(); err != nil {
		return err
	}
	return accessClosed(ctx, in.path, true, func(a access) error {
		use(func(_ context.Context, r Range) (records [][]byte, err error) {
			err = a.read(func(v *view) (err error) {
				records, err = v.rawRecords(r)
				return err
			})
			return records, err
		})
		return nil
	})
}

// Format returns the format of the verified file.
func (in *Incoming) Format() (format int, err error) {
	err = in.read(func(v *view) error {
		format = int(formatOf(v.tx))
		return nil
	})
	return format, err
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
		return state.Put(keyPosition, position.encode(formatOf(tx)))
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
		v := &view{tx: tx, layers: []*pending{p}, position: position, identity: identity, blocks: &blockCache{}}
		b := newBatch(v, p, tree)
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
		identity, head = v.identity, v.head()
		return nil
	})
	return identity, head, err
}

// RootAt returns the root of the first records in the file.
func (in *Incoming) RootAt(size uint64) (root core.Hash, err error) {
	err = in.read(func(v *view) (err error) {
		root, err = audit.RootAt(v.node, size)
		return err
	})
	return root, err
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
		err = db.View(func(tx *bolt.Tx) error { return runStep(context.Background(), tx, look) })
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
	if in.damage.Err() != nil {
		now.file.damage.Store(in.damage)
	}
	m.use(now)
	m.epoch++
	close(m.changed)
	m.changed = make(chan struct{})
	return nil
}
