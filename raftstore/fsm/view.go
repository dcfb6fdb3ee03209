package fsm

import (
	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
)

// view is the state at one record: the file at one moment, and the changes that it does not have yet. These layers can
// continue to grow, and can overlap with the file. position determines which changes count.
type view struct {
	tx       *bolt.Tx
	layers   []*pending // newest first
	position Position
	identity Identity
	epoch    uint64
	limit    uint64 // later records are ignored: position.Seq, except for Apply

	done func() // nil in a view of a file that does not belong to a machine
}

// acquire returns a view. The caller must release it.
func (m *Machine) acquire() (*view, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.file == nil {
		return nil, errClosed()
	}
	// The file is opened under the same lock as the layers. Otherwise a flush could end in between, and both would lack
	// its changes.
	tx, err := m.file.Begin(false)
	if err != nil {
		return nil, err
	}
	m.file.readers.Add(1)
	v := &view{
		tx: tx, position: m.position, identity: m.identity, epoch: m.epoch, limit: m.position.Seq, done: m.file.readers.Done,
	}
	for _, layer := range []*pending{m.growing, m.flushing} {
		if layer != nil {
			v.layers = append(v.layers, layer)
		}
	}
	return v, nil
}

func (v *view) release() {
	_ = v.tx.Rollback() // a read transaction cannot lose anything
	v.done()
}

// view calls read with the current state.
func (m *Machine) view(read func(v *view) error) error {
	v, err := m.acquire()
	if err != nil {
		return err
	}
	defer v.release()
	err = read(v)
	if core.CodeOf(err) == core.CodeCorrupt {
		return explain(m.path, err)
	}
	return err
}

// record returns the stored bytes of record seq; nil if it is missing. They are valid until the view is released.
func (v *view) record(seq uint64) []byte {
	for _, layer := range v.layers {
		if raw, _ := layer.record(seq); raw != nil {
			return raw
		}
	}
	return v.tx.Bucket(bucketRecords).Get(seqKey(seq))
}

// leaf returns the tree nodes that record seq has completed.
func (v *view) leaf(seq uint64) []byte {
	for _, layer := range v.layers {
		if _, hashes := layer.record(seq); hashes != nil {
			return hashes
		}
	}
	return v.tx.Bucket(bucketTree).Get(seqKey(seq))
}

// node implements audit.Nodes.
func (v *view) node(level uint, index uint64) (core.Hash, error) {
	return cutNode(v.leaf((index+1)<<level), level, index)
}

// newest returns the latest version of the object up to at, and whether it is in a layer.
func (v *view) newest(kind, id string, at uint64) (pointer, bool) {
	for _, layer := range v.layers {
		if p, ok := layer.version(kind, id, at); ok {
			return p, true
		}
	}
	return pointer{}, false
}

// value returns the bytes of a pointer. They are valid until the view is released.
func (v *view) value(p pointer) ([]byte, bool) {
	raw := v.record(p.seq)
	end := uint64(p.offset) + uint64(p.length)
	if end > uint64(len(raw)) {
		return nil, false
	}
	return raw[p.offset:end], true
}

// now returns the current version of an object; length 0: none.
func (v *view) now(kind, id string) (pointer, error) {
	if p, ok := v.newest(kind, id, v.limit); ok {
		return p, nil
	}
	return fileObject(v.tx, kind, id)
}
