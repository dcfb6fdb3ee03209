package fsm

import (
	"bytes"
	"encoding/binary"

	bolt "go.etcd.io/bbolt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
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

	file      *file         // nil in a view of a transaction alone
	suspicion chan struct{} // likewise
	blocks    *blockCache

	records, leaves seqCursor
	large           map[uint64]storedRecord // that were verified, because each may have many objects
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
		tx: tx, position: m.position, identity: m.identity, epoch: m.epoch, limit: m.position.Seq,
		file: m.file, suspicion: m.suspicion, blocks: &m.file.blocks,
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
	v.file.readers.Done()
}

// view calls read with the current state.
func (m *Machine) view(read func(v *view) error) error {
	v, err := m.acquire()
	if err != nil {
		return err
	}
	defer v.release()

	// bbolt panics on a page that was damaged since the last check.
	hasReturned := false
	err = catch(func() error {
		err := read(v)
		hasReturned = true
		return err
	})
	if !hasReturned {
		signal(m.suspicion)
	}
	if core.CodeOf(err) == core.CodeCorrupt {
		return explain(m.path, err)
	}
	return err
}

func (v *view) head() core.TreeHead {
	return core.TreeHead{Origin: v.identity.Origin(), Size: v.position.Seq, Root: v.position.Root}
}

// seqCursor reads a bucket whose keys are sequence numbers. Consecutive reads need no search.
type seqCursor struct {
	cursor *bolt.Cursor
	at     uint64 // the key of the cursor; 0: unknown
}

func (c *seqCursor) get(tx *bolt.Tx, bucket []byte, seq uint64) []byte {
	if c.cursor == nil {
		c.cursor = tx.Bucket(bucket).Cursor()
	}
	var key, value []byte
	if c.at != 0 && c.at+1 == seq {
		key, value = c.cursor.Next()
	} else {
		key, value = c.cursor.Seek(seqKey(seq))
	}

	if len(key) != 8 || binary.BigEndian.Uint64(key) != seq {
		c.at = 0
		return nil
	}
	c.at = seq
	return value
}

// storedRecord has the bytes of an intact record. They are valid until the view is released.
type storedRecord struct {
	raw  []byte
	leaf []byte // begins with its hash; nil in a block, which has a checksum instead
}

// record returns record seq. It never returns damaged bytes.
func (v *view) record(seq uint64) (storedRecord, error) {
	for _, layer := range v.layers {
		if raw, hashes := layer.record(seq); raw != nil {
			return storedRecord{raw, hashes}, nil
		}
	}

	b := v.blocks.get(spanOf(seq))
	if b == nil {
		if record := v.fileRecord(seq); record.raw != nil {
			return record, nil
		}
		var err error
		b, err = v.block(seq)
		if err != nil {
			return storedRecord{}, err
		}
	}
	return storedRecord{raw: b.records[(seq-1)%spanRecords]}, nil
}

// largeRecordBytes is the size from which a view verifies a record only once.
const largeRecordBytes = 4 << 10

// fileRecord returns an unpacked record of the file; zero if it is missing, or does not have its hash.
func (v *view) fileRecord(seq uint64) storedRecord {
	if record, ok := v.large[seq]; ok {
		return record
	}
	record := storedRecord{v.records.get(v.tx, bucketRecords, seq), v.leaves.get(v.tx, bucketTree, seq)}
	if hash := audit.LeafHash(record.raw); !bytes.HasPrefix(record.leaf, hash[:]) {
		return storedRecord{}
	}

	if len(record.raw) >= largeRecordBytes {
		if v.large == nil {
			v.large = map[uint64]storedRecord{}
		}
		v.large[seq] = record
	}
	return record
}

// leaf returns the tree nodes that record seq has completed; nil if packing has removed them.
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
	seq := (index + 1) << level
	hashes := v.leaf(seq)
	if hashes == nil {
		b, err := v.block(seq)
		if err != nil {
			return core.Hash{}, err
		}
		hashes = b.nodes()[(seq-1)%spanRecords]
	}
	return cutNode(hashes, level, index)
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

// now returns the current version of an object; length 0: none.
func (v *view) now(kind, id string) (pointer, error) {
	if p, ok := v.newest(kind, id, v.limit); ok {
		return p, nil
	}
	return fileObject(v.tx, kind, id)
}
