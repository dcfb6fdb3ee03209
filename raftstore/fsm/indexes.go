package fsm

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"strings"
)

// This file compares the buckets objects, requests and history with what a replay has computed, and corrects them.

// fix corrects one entry of a bucket.
type fix struct {
	bucket, key []byte
	value       []byte // nil: the key is deleted
}

func newFix(bucket, key, value []byte) fix { return fix{bucket, bytes.Clone(key), bytes.Clone(value)} }

func (r *replay) note(fixes ...fix) {
	if len(fixes) > 0 && r.damage.Index == "" {
		r.damage.Index = fmt.Sprintf("bucket %s: entry %q does not match the log", fixes[0].bucket, fixes[0].key)
	}
	if r.corrects {
		r.fixes = append(r.fixes, fixes...)
	}
}

func (r *replay) writeFixes(v *view) error {
	for _, f := range r.fixes {
		var err error
		if f.value == nil {
			err = v.tx.Bucket(f.bucket).Delete(f.key)
		} else {
			err = v.tx.Bucket(f.bucket).Put(f.key, f.value)
		}
		if err != nil {
			return damaged("bucket %s: entry %q cannot be corrected: %w", f.bucket, f.key, err)
		}
	}
	r.fixes = nil
	return nil
}

// objectName returns kind/id for an object key.
func objectName(key string) string { return strings.Replace(key, "\x00", "/", 1) }

func (r *replay) compareObjects(v *view) error {
	objects := v.tx.Bucket(bucketObjects)
	c := objects.Cursor()
	for key, _ := c.First(); key != nil; key, _ = c.Next() {
		if _, isKnown := r.objects[string(key)]; !isKnown {
			r.objects[string(key)] = pointer{}
		}
	}

	count := uint64(0)
	for _, key := range sortedKeys(r.objects) {
		p, err := r.acrossLost(v, key, r.objects[key], r.end)
		if err != nil {
			return err
		}
		var want []byte
		if p.length > 0 {
			want = p.object()
			count++
		}

		isEqual := bytes.Equal(objects.Get([]byte(key)), want)
		// If a lost record may have changed the object, it is unknown whether objects or history is right.
		isCertain := len(r.lost) == 0 || p.created > r.lost[len(r.lost)-1].Last
		switch {
		case !isEqual && isCertain:
			r.note(newFix(bucketObjects, []byte(key), want))
		case !isEqual, p.length > 0 && r.lost.has(p.seq) && v.fileRecord(p.seq).raw == nil:
			r.damage.Objects = append(r.damage.Objects, objectName(key))
		}
	}

	if count != v.position.Objects && len(r.damage.Objects) == 0 {
		return damaged("the records result in %d objects, but the position has %d", count, v.position.Objects)
	}
	return nil
}

func (r *replay) compareRequests(v *view) {
	requests := v.tx.Bucket(bucketRequests)
	for id, seq := range r.requests {
		if !v.position.remembers(seq) {
			delete(r.requests, id)
		} else if !bytes.Equal(requests.Get([]byte(id)), seqKey(seq)) {
			r.note(newFix(bucketRequests, []byte(id), seqKey(seq)))
		}
	}

	c := requests.Cursor()
	for id, value := c.First(); id != nil; id, value = c.Next() {
		isOfLostRecord := len(value) == 8 && r.lost.has(binary.BigEndian.Uint64(value))
		if _, isKnown := r.requests[string(id)]; !isKnown && !isOfLostRecord {
			r.note(newFix(bucketRequests, id, nil))
		}
	}
}

// historySums compares bucket history with the log without a search for each version. It adds the hashes of the
// expected entries of each span, and subtracts those of the stored ones. Where something remains, a second replay
// compares the entries themselves.
type historySums struct {
	seed     maphash.Seed
	sums     map[uint64]uint64  // by span
	suspects map[uint64]uint64  // the sums that remained after the first replay
	expected map[string]pointer // the entries of those spans, by key
}

func newHistorySums() historySums {
	return historySums{seed: maphash.MakeSeed(), sums: map[uint64]uint64{}, expected: map[string]pointer{}}
}

func (h *historySums) hash(object string, p pointer) uint64 {
	type entry struct {
		object  string
		version pointer
	}
	return maphash.Comparable(h.seed, entry{object, p})
}

func (h *historySums) expect(object string, p pointer) {
	if number := spanOf(p.seq); h.suspects[number] != 0 {
		h.expected[string(historyKey([]byte(object), p.seq))] = p
	} else {
		h.sums[number] += h.hash(object, p)
	}
}

// entriesPerStep is the number of entries of bucket history that one transaction reads.
const entriesPerStep = 20_000

func (r *replay) compareHistory() error {
	for next := []byte{}; next != nil; {
		err := r.access.read(func(v *view) error {
			c := v.tx.Bucket(bucketHistory).Cursor()
			key, value := c.Seek(next)
			for n := 0; key != nil && n < entriesPerStep; n++ {
				r.compareVersion(v, key, value)
				key, value = c.Next()
			}
			next = bytes.Clone(key)
			return nil
		})
		if err != nil {
			return err
		}
		if r.access.rest != nil && next != nil {
			r.access.rest()
		}
	}

	for number := range r.spans.Size + 1 {
		if r.history.sums[number] != 0 {
			r.damage.Index = cmp.Or(r.damage.Index, "bucket history does not match "+Ranges{rangeOf(number)}.String())
		}
	}
	for _, key := range sortedKeys(r.history.expected) {
		r.note(newFix(bucketHistory, []byte(key), r.history.expected[key].history()))
	}
	if len(r.fixes) == 0 {
		return nil
	}
	return r.access.write(r.writeFixes)
}

func (r *replay) compareVersion(v *view, key, value []byte) {
	h := &r.history
	object, seq, _ := cutHistoryKey(key) // a bad key has seq 0
	p, isValid := historyPointer(seq, value)
	switch {
	case seq == 0, seq > v.position.Seq:
		r.note(newFix(bucketHistory, key, nil))
	case seq > r.end, r.lost.has(seq): // the replay has not seen its record
	case h.suspects[spanOf(seq)] == 0:
		h.sums[spanOf(seq)] -= h.hash(string(object), p)
	case isValid && h.expected[string(key)] == p:
		delete(h.expected, string(key))
	default:
		r.note(newFix(bucketHistory, key, nil))
	}
}
