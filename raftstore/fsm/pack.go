package fsm

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"
)

const (
	// One transaction packs at most so many spans, and ends sooner when their blocks have so many bytes.
	packedSpansPerStep = 8
	packedBytesPerStep = 4 << 20
)

// Pack compresses the spans whose request ids are forgotten, and returns the number of their records. No read changes
// by that, but older versions cannot open the file afterwards. A damaged span stays as it is. Pack calls rest, if that
// is not nil, between its steps. Each step is one transaction, so the process may end at any time.
func (m *Machine) Pack(ctx context.Context, rest func()) (records uint64, err error) {
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	f := m.currentFile()
	if f == nil {
		return 0, errClosed()
	}
	position, _ := m.Durable()
	end := (position.Seq - min(position.Seq, position.Window)) / spanRecords
	if f.nextToPack >= end {
		return 0, nil
	}

	encoder, err := newEncoder()
	if err != nil {
		return 0, err
	}
	a := m.access(ctx, f, rest)
	for f.nextToPack < end {
		step := packStep{encoder: encoder, next: f.nextToPack, end: end}
		if err := a.read(step.prepare); err != nil {
			return records, err
		}
		if len(step.spans) > 0 {
			if err := m.checkRoom(step.bytes); err != nil {
				return records, err
			}
			if err := a.write(step.write); err != nil {
				return records, err
			}
		}

		f.nextToPack, records = step.next, records+uint64(len(step.spans))*spanRecords
		if rest != nil {
			rest()
		}
	}

	if records == 0 {
		return 0, nil
	}
	return records, a.write(func(v *view) error { return dropUnusedCopies(v.tx, end) })
}

// packStep packs some spans. It compresses them before it begins to write, because flushes wait for a write.
type packStep struct {
	encoder   *zstd.Encoder
	next, end uint64
	spans     []packedSpan
	bytes     int64
}

type packedSpan struct {
	number  uint64
	block   []byte
	objects []string // the keys of those that it changes
}

func (p *packStep) prepare(v *view) error {
	var buffer []byte
	for ; p.next < p.end && len(p.spans) < packedSpansPerStep && p.bytes < packedBytesPerStep; p.next++ {
		if _, isPacked := storedBlock(v.tx, p.next); isPacked {
			continue
		}
		s := v.readSpan(p.next)
		s.block = encodeBlock(p.encoder, s.number, s.stored)
		if s.block == nil {
			continue
		}

		// The records are deleted only if what comes out of the block again has their hash in the tree.
		s.proveBlock(&buffer)
		if len(s.lost) > 0 || !s.matches(s.tree) {
			continue
		}
		e, err := effectsOf(s.first, s.records)
		if err != nil {
			return err
		}

		p.spans = append(p.spans, packedSpan{number: s.number, block: s.block, objects: sortedKeys(e.objects)})
		p.bytes += int64(len(s.block))
	}
	return nil
}

func (p *packStep) write(v *view) error {
	for _, s := range p.spans {
		if err := s.write(v.tx); err != nil {
			return fmt.Errorf("pack %s: %w", Ranges{rangeOf(s.number)}, err)
		}
	}
	return nil
}

func (s packedSpan) write(tx *bolt.Tx) error {
	if err := putBlock(tx, s.number, s.block); err != nil {
		return err
	}

	// The records of current objects also stay unpacked. So a start opens no block, and needs none to be intact.
	r, isCurrent := rangeOf(s.number), map[uint64]bool{}
	for _, key := range s.objects {
		current, _ := objectPointer(tx.Bucket(bucketObjects).Get([]byte(key)))
		isCurrent[current.seq] = true
		if err := thinHistory(tx.Bucket(bucketHistory), key, r); err != nil {
			return err
		}
	}

	for seq := r.First; seq <= r.Last; seq++ {
		if isCurrent[seq] {
			continue
		}
		if err := dropRecord(tx, seq); err != nil {
			return err
		}
	}
	return nil
}

// staysInHistory reports whether the last version of an object in a packed span has an entry: unless the object both
// began and ended there.
func staysInHistory(existedBefore bool, last pointer) bool { return existedBefore || last.length > 0 }

// thinHistory deletes the versions of an object that the block of their span can supply.
func thinHistory(history *bolt.Bucket, object string, r Range) error {
	var versions []pointer
	c, end := history.Cursor(), historyKey([]byte(object), r.Last)
	key, value := c.Seek(historyKey([]byte(object), r.First))
	for ; key != nil && bytes.Compare(key, end) <= 0; key, value = c.Next() {
		_, seq, _ := cutHistoryKey(key)
		p, _ := historyPointer(seq, value) // the next check corrects a bad entry
		versions = append(versions, p)
	}

	last := len(versions) - 1
	if last >= 0 && staysInHistory(versions[0].created < r.First, versions[last]) {
		versions = versions[:last]
	}
	for _, p := range versions {
		if err := history.Delete(historyKey([]byte(object), p.seq)); err != nil {
			return err
		}
	}
	return nil
}

// dropRecord deletes the unpacked copy of a packed record. The last entry of a span in bucket tree stays: it has the
// hash that proves the block, and the nodes above.
func dropRecord(tx *bolt.Tx, seq uint64) error {
	err := tx.Bucket(bucketRecords).Delete(seqKey(seq))
	if seq%spanRecords == 0 {
		return err
	}
	return errors.Join(err, tx.Bucket(bucketTree).Delete(seqKey(seq)))
}

// dropUnusedCopies deletes the unpacked copies before span end whose objects have changed since they were packed.
func dropUnusedCopies(tx *bolt.Tx, end uint64) error {
	isCurrent := map[uint64]bool{}
	c := tx.Bucket(bucketObjects).Cursor()
	for key, value := c.First(); key != nil; key, value = c.Next() {
		current, _ := objectPointer(value)
		isCurrent[current.seq] = true
	}

	var unused []uint64
	c = tx.Bucket(bucketRecords).Cursor()
	for key, _ := c.First(); len(key) == 8 && spanOf(binary.BigEndian.Uint64(key)) < end; key, _ = c.Next() {
		if seq := binary.BigEndian.Uint64(key); !isCurrent[seq] {
			unused = append(unused, seq)
		}
	}

	for _, seq := range unused {
		sealed, _ := storedBlock(tx, spanOf(seq))
		if _, hasIntactBlock := unseal(sealed); !hasIntactBlock {
			continue
		}
		if err := dropRecord(tx, seq); err != nil {
			return err
		}
	}
	return nil
}
