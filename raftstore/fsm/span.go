package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// The log is checked, repaired and packed in spans. A complete span is one subtree of the Merkle tree, so one hash
// proves all its records.
const (
	spanLevel   = 10
	spanRecords = 1 << spanLevel
)

// spanOf returns the number of the span with record seq. The first one is 0.
func spanOf(seq uint64) uint64 { return (seq - 1) / spanRecords }

// rangeOf returns the records of a complete span.
func rangeOf(number uint64) Range { return Range{number*spanRecords + 1, (number + 1) * spanRecords} }

// span is what the file has of one span. It is valid until its transaction ends. The last span of a log is incomplete,
// and may be empty.
type span struct {
	number      uint64
	first       uint64
	isPacked    bool
	block       []byte
	stored      [][]byte       // from bucket records; nil where it has none
	storedNodes [][]byte       // from bucket tree, likewise
	storedTree  audit.Frontier // of this span alone; empty if a node is missing
	strays      []fix          // delete keys that belong to no record

	// Only in the last span: the tree before it, and the root of the whole log.
	before audit.Frontier
	root   core.Hash

	// The results of prove.
	records [][]byte // nil where one is damaged
	lost    Ranges
	tree    audit.Frontier
	nodes   [][]byte // computed; nil if hashes are lost with their records
}

// readSpan finds the parts of a span in the file.
func (v *view) readSpan(number uint64) *span {
	s := &span{number: number, first: rangeOf(number).First}
	count := min(spanRecords, v.position.Seq-(s.first-1))
	s.block, s.isPacked = storedBlock(v.tx, number)
	s.stored, s.storedNodes = s.gather(v, bucketRecords, count), s.gather(v, bucketTree, count)

	// A tree that lacks a node matches no records, so these errors show later.
	s.storedTree, _ = audit.FrontierAt(func(level uint, index uint64) (core.Hash, error) {
		return cutNode(s.storedNodes[(index+1)<<level-1], level, index)
	}, count)
	if count < spanRecords {
		s.before, _ = audit.FrontierAt(v.node, s.first-1)
		s.root = v.position.Root
	}
	return s
}

// gather returns the span's values of a bucket. The first and the last span also look at all keys beyond the log.
func (s *span) gather(v *view, bucket []byte, count uint64) [][]byte {
	values, end := make([][]byte, count), seqKey(s.first+count)
	c := v.tx.Bucket(bucket).Cursor()
	key, value := c.Seek(seqKey(s.first))
	if s.number == 0 {
		key, value = c.First()
	}

	for ; key != nil; key, value = c.Next() {
		if count == spanRecords && bytes.Compare(key, end) >= 0 {
			break
		}
		if len(key) == len(end) && binary.BigEndian.Uint64(key)-s.first < count {
			values[binary.BigEndian.Uint64(key)-s.first] = value
		} else {
			s.strays = append(s.strays, newFix(bucket, key, nil))
		}
	}
	return values
}

// prove decides which records are intact. It does not use the transaction, so spans can be proved in parallel. buffer
// is the memory for an unpacked block.
func (s *span) prove(buffer *[]byte) {
	if s.isPacked {
		s.proveBlock(buffer)
		return
	}

	s.records = slices.Clone(s.stored)
	s.tree, s.nodes = hashRecords(s.records)
	if s.matches(s.tree) {
		return // if a stored hash differs, the hash is what is damaged
	}

	for i := range s.records {
		if !bytes.HasPrefix(s.storedNodes[i], s.nodes[i][:hashSize]) {
			seq := s.first + uint64(i)
			s.records[i], s.lost = nil, s.lost.add(Range{seq, seq})
		}
	}
	if len(s.lost) > 0 {
		s.proveBesideLost()
	}
}

// proveBesideLost computes the tree of a span with lost records, from their stored hashes and the other records.
func (s *span) proveBesideLost() {
	s.tree, s.nodes = hashLeaves(len(s.records), func(i int) (leaf core.Hash) {
		copy(leaf[:], s.storedNodes[i]) // prove has compared it with the record, unless that is lost
		return leaf
	})

	// If the hash of a lost record is damaged, too, the other records have only their own hashes as a proof.
	if !s.matches(s.tree) {
		s.tree, s.nodes = s.storedTree, nil
	}
}

func (s *span) proveBlock(buffer *[]byte) {
	records, err := decodeBlock(s.number, s.block, buffer)
	if err != nil {
		s.records, s.lost, s.tree = make([][]byte, spanRecords), Ranges{rangeOf(s.number)}, s.storedTree
		return
	}
	s.records = records
	s.tree, s.nodes = hashRecords(records)
}

// matches reports whether the file confirms a tree of this span.
func (s *span) matches(tree audit.Frontier) bool {
	return slices.Equal(tree.Hashes, s.storedTree.Hashes) || joinedRoot(s.before, tree) == s.root
}

// joinedRoot returns the root of a log from the tree of its complete spans and that of its last span.
func joinedRoot(complete, last audit.Frontier) core.Hash {
	whole := audit.Frontier{Hashes: slices.Concat(complete.Hashes, last.Hashes)}
	return whole.Root()
}

// hashRecords returns the tree of a span, and for each record the nodes that it completes.
func hashRecords(records [][]byte) (tree audit.Frontier, nodes [][]byte) {
	return hashLeaves(len(records), func(i int) core.Hash { return audit.LeafHash(records[i]) })
}

func hashLeaves(count int, leaf func(int) core.Hash) (tree audit.Frontier, nodes [][]byte) {
	nodes = make([][]byte, count)
	all := make([]byte, 0, 2*count*hashSize)
	for i := range count {
		begin := len(all)
		tree.Append(leaf(i), func(_ uint, _ uint64, hash core.Hash) { all = append(all, hash[:]...) })
		nodes[i] = all[begin:len(all):len(all)]
	}
	return tree, nodes
}

// effects is what the records of a span do.
type effects struct {
	objects          map[string]*[]change // by object key, in the order of the log
	requests         map[string]uint64
	earliest, latest int64 // the times of the records
}

// change is one operation on an object.
type change struct {
	seq, ifSeq     uint64
	offset, length uint32 // length 0: a deletion
}

// applyTo returns the next version of an object. The deletion of a missing object makes none.
func (c change) applyTo(old pointer) pointer {
	switch {
	case old.length > 0:
		return pointer{seq: c.seq, created: old.created, offset: c.offset, length: c.length}
	case c.length > 0:
		return pointer{seq: c.seq, created: c.seq, offset: c.offset, length: c.length}
	}
	return old
}

// effectsOf decodes consecutive records, and skips those that are nil. The result does not refer to them.
func effectsOf(first uint64, records [][]byte) (*effects, error) {
	e := &effects{objects: map[string]*[]change{}, requests: map[string]uint64{}}
	var scan audit.View
	var key []byte
	for i, raw := range records {
		if raw == nil {
			continue
		}
		seq := first + uint64(i)
		if err := scan.Scan(raw); err != nil {
			return nil, damaged("record %d: %w", seq, err)
		}
		if scan.Time < e.latest {
			return nil, damaged("record %d is older than its predecessor", seq)
		}

		if len(e.objects) == 0 {
			e.earliest = scan.Time
		}
		e.latest = scan.Time
		if len(scan.RequestID) > 0 {
			e.requests[string(scan.RequestID)] = seq
		}
		for j := range scan.Ops {
			op := &scan.Ops[j]
			key = append(append(append(key[:0], op.Kind...), 0), op.ID...)
			e.add(key, seq, op)
		}
	}
	return e, nil
}

func (e *effects) add(key []byte, seq uint64, op *audit.OpView) {
	next := change{seq: seq, ifSeq: op.IfSeq}
	if !op.Delete {
		next.offset, next.length = uint32(op.Offset), uint32(len(op.Value))
	}

	if changes := e.objects[string(key)]; changes != nil {
		*changes = append(*changes, next)
	} else {
		e.objects[string(key)] = &[]change{next}
	}
}
