package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// Get returns an object at record at; 0: now.
func (m *Machine) Get(kind core.Kind, id string, at uint64) (core.Object, error) {
	var object core.Object
	err := m.view(func(v *view) error {
		p, err := v.find(string(kind), id, at)
		if err != nil {
			return err
		}
		if p.length == 0 {
			return core.Errorf(core.CodeNotFound, "%s %q does not exist%s", kind, id, asOf(at)).WithObject(kind, id)
		}
		object, err = v.object(kind, id, p)
		return err
	})
	return object, err
}

func asOf(at uint64) string {
	if at == 0 {
		return ""
	}
	return " as of " + strconv.FormatUint(at, 10)
}

// find returns a pointer of length 0 if the object does not exist.
func (v *view) find(kind, id string, at uint64) (pointer, error) {
	if at == 0 {
		return v.now(kind, id)
	}
	if err := v.reached(at); err != nil {
		return pointer{}, err
	}
	if p, ok := v.newest(kind, id, at); ok {
		return p, nil
	}
	return v.fileVersion(objectKey(kind, id), at)
}

// fileObject returns an object of the file; length 0: none.
func fileObject(tx *bolt.Tx, kind, id string) (pointer, error) {
	value := tx.Bucket(bucketObjects).Get(objectKey(kind, id))
	if value == nil {
		return pointer{}, nil
	}
	p, ok := objectPointer(value)
	if !ok {
		return p, damaged("object %s/%s has a bad pointer", kind, id)
	}
	return p, nil
}

// reached returns an error for a position that this replica has not reached yet.
func (v *view) reached(at uint64) error {
	if at > v.position.Seq {
		return core.Errorf(core.CodeUnavailable, "this replica is at %d and cannot read as of %d yet", v.position.Seq, at)
	}
	return nil
}

// version returns the latest version of an object up to at.
func version(c *bolt.Cursor, object []byte, at uint64) (pointer, error) {
	k, v := c.Seek(historyKey(bytes.Clone(object), at))
	if k == nil {
		k, v = c.Last()
	} else if got, seq, ok := cutHistoryKey(k); !ok || !bytes.Equal(got, object) || seq > at {
		k, v = c.Prev()
	}
	got, seq, ok := cutHistoryKey(k)
	if !ok || !bytes.Equal(got, object) {
		return pointer{}, nil
	}
	p, ok := historyPointer(seq, v)
	if !ok {
		return p, damaged("history of %q at %d has a bad pointer", object, seq)
	}
	return p, nil
}

func (v *view) object(kind core.Kind, id string, p pointer) (core.Object, error) {
	record, err := v.record(p.seq)
	if err != nil {
		return core.Object{}, fmt.Errorf("object %s/%s: %w", kind, id, err)
	}
	end := uint64(p.offset) + uint64(p.length)
	if end > uint64(len(record.raw)) {
		return core.Object{}, damaged("object %s/%s points outside of record %d", kind, id, p.seq)
	}
	value := bytes.Clone(record.raw[p.offset:end])
	return core.Object{Kind: kind, ID: id, Seq: p.seq, Created: p.created, Value: value}, nil
}

// Record returns one record.
func (m *Machine) Record(seq uint64) (core.Record, error) {
	var record core.Record
	err := m.view(func(v *view) error {
		if seq == 0 || seq > v.position.Seq {
			return v.errNoRecord(seq)
		}
		stored, err := v.record(seq)
		if err != nil {
			return err
		}
		record, err = stored.decode(seq)
		return err
	})
	return record, err
}

func (v *view) errNoRecord(seq uint64) error {
	return core.Errorf(core.CodeNotFound, "record %d does not exist, the log has %d", seq, v.position.Seq)
}

// decode returns a record that does not refer to the view.
func (r storedRecord) decode(seq uint64) (core.Record, error) {
	raw := bytes.Clone(r.raw)
	if r.leaf == nil {
		return audit.DecodeRecord(seq, raw)
	}

	txn, err := audit.Decode(raw)
	if err != nil {
		return core.Record{}, fmt.Errorf("record %d: %w", seq, err)
	}
	return core.Record{Seq: seq, Txn: txn, LeafHash: core.Hash(r.leaf), Raw: raw}, nil
}

// recordsPerWorker is the number of records that are worth a goroutine.
const recordsPerWorker = 64

// decodeAll decodes consecutive records. It uses several cores for many, as in reports and exports.
func decodeAll(first uint64, stored []storedRecord) ([]core.Record, error) {
	records := make([]core.Record, len(stored))
	decodeFrom := func(begin int) (err error) {
		for i := begin; err == nil && i < min(begin+recordsPerWorker, len(stored)); i++ {
			records[i], err = stored[i].decode(first + uint64(i))
		}
		return err
	}

	var workers errgroup.Group
	for begin := recordsPerWorker; begin < len(stored); begin += recordsPerWorker {
		workers.Go(func() error { return decodeFrom(begin) })
	}
	if err := cmp.Or(decodeFrom(0), workers.Wait()); err != nil {
		return nil, err
	}
	return records, nil
}

// Records returns up to limit records after the given one, with about maxBytes at most. The epoch changes when an
// Install replaces the log.
func (m *Machine) Records(after uint64, limit, maxBytes int) (records []core.Record, epoch uint64, err error) {
	err = m.view(func(v *view) error {
		epoch = v.epoch
		var stored []storedRecord
		for seq, size := after+1, 0; seq <= v.position.Seq && len(stored) < limit && size < maxBytes; seq++ {
			record, err := v.record(seq)
			if err != nil && len(stored) > 0 {
				break // the next call reports it
			}
			if err != nil {
				return err
			}
			stored = append(stored, record)
			size += len(record.raw)
		}
		if len(stored) > 0 {
			records, err = decodeAll(after+1, stored)
		}
		return err
	})
	return records, epoch, err
}

// Tree calls read with a reader of tree nodes and the head of the tree.
func (m *Machine) Tree(read func(nodes audit.Nodes, head core.TreeHead) error) error {
	return m.view(func(v *view) error {
		return read(v.node, v.head())
	})
}

// Configuration returns the configuration and the Raft position in the file: the state without Raft's log.
func (m *Machine) Configuration() (configuration []byte, position Position, err error) {
	err = m.view(func(v *view) error {
		configuration, position, err = snapshotOf(v.tx)
		return err
	})
	return configuration, position, err
}

func snapshotOf(tx *bolt.Tx) ([]byte, Position, error) {
	position, err := readPosition(tx)
	if err != nil {
		return nil, position, err
	}
	configuration, err := readConfiguration(tx)
	return configuration, position, err
}
