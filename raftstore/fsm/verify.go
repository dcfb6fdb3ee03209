package fsm

import (
	"bytes"
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// Verify reads the complete file, and computes everything again from the records: hashes, tree, root, objects, history
// and request ids. So it finds every changed bit that matters. Accepted holes are no error. Changes in memory are
// written to the file first. It does not block the machine.
func (m *Machine) Verify(ctx context.Context) error {
	if err := m.Flush(); err != nil {
		return err
	}
	return m.view(func(v *view) error {
		damage, err := v.check(ctx)
		if err != nil {
			return err
		}
		return damage.Err()
	})
}

// check checks the pages and the content of a machine's file, exactly as this view has it.
func (v *view) check(ctx context.Context) (Damage, error) {
	if err := v.file.checkPages(v.tx); err != nil {
		return asBroken(err)
	}
	return newReplay(accessTx(ctx, v.tx)).run()
}

// asBroken turns an error about the content into a result.
func asBroken(err error) (Damage, error) {
	if core.CodeOf(err) == core.CodeCorrupt {
		return Damage{Broken: err.Error()}, nil
	}
	return Damage{}, err
}

const (
	// maxWorkers limits the spans that are in memory at the same time.
	maxWorkers = 6
	// spansPerStep is the size of a step for work that does not rest.
	spansPerStep = 64
)

// replay computes the content of a file from its records, span by span, and compares it with what the file has. The
// log may grow meanwhile, but nothing may be packed.
type replay struct {
	access   access
	corrects bool     // it writes the fixes
	buffers  [][]byte // one for each worker

	began    Position       // of the file at the first step
	end      uint64         // the newest record at the last step
	spans    audit.Frontier // has the root of each complete span as a leaf
	time     int64
	objects  map[string]pointer // by object key
	requests map[string]uint64
	history  historySums

	lost     Ranges
	accepted Ranges
	fixes    []fix
	damage   Damage
}

func newReplay(a access) *replay {
	workers := 1
	if a.rest == nil {
		workers = min(runtime.GOMAXPROCS(0)+1, maxWorkers)
	}
	return &replay{
		access: a, buffers: make([][]byte, workers), objects: map[string]pointer{}, requests: map[string]uint64{},
		history: newHistorySums(),
	}
}

func (r *replay) run() (Damage, error) {
	if err := r.readLog(); err != nil {
		return asBroken(err)
	}
	if err := r.compareHistory(); err != nil {
		return asBroken(err)
	}

	for _, lost := range r.lost {
		for seq := lost.First; seq <= lost.Last; seq++ {
			if r.accepted.has(seq) {
				r.damage.Holes = r.damage.Holes.add(Range{seq, seq})
			} else {
				r.damage.Records = r.damage.Records.add(Range{seq, seq})
			}
		}
	}
	return r.damage, nil
}

func (r *replay) readLog() error {
	err := r.access.read(func(v *view) error {
		r.began, r.accepted = v.position, readHoles(v.tx)
		return verifyState(v)
	})
	if err != nil {
		return err
	}

	for complete := r.began.Seq / spanRecords; r.spans.Size < complete; {
		step := uint64(spansPerStep)
		if r.access.rest != nil {
			r.access.rest()
			step = 1
		}
		err := r.access.read(func(v *view) error { return r.readSpans(v, min(r.spans.Size+step, complete)) })
		if err != nil {
			return err
		}
	}

	// Objects and request ids change with every flush. So they are compared and corrected in one transaction.
	if r.corrects {
		return r.access.write(r.finish)
	}
	return r.access.read(r.finish)
}

// provedSpan is the result of a worker.
type provedSpan struct {
	*span
	effects *effects
	err     error
}

func proveSpan(s *span, buffer *[]byte) (p provedSpan) {
	p.span = s
	p.err = catch(func() (err error) {
		s.prove(buffer)
		p.effects, err = effectsOf(s.first, s.records)
		return err
	})
	return p
}

// readSpans continues up to span end. Workers unpack, hash and decode; this goroutine takes their results in order.
func (r *replay) readSpans(v *view, end uint64) error {
	var workers sync.WaitGroup
	defer workers.Wait() // they read the memory of the transaction

	var waiting []chan provedSpan
	for next := r.spans.Size; r.spans.Size < end; waiting = waiting[1:] {
		for ; next < end && len(waiting) < len(r.buffers); next++ {
			s, buffer, result := v.readSpan(next), &r.buffers[next%uint64(len(r.buffers))], make(chan provedSpan, 1)
			workers.Go(func() { result <- proveSpan(s, buffer) })
			waiting = append(waiting, result)
		}
		if err := r.add(v, <-waiting[0]); err != nil {
			return err
		}
	}
	return nil
}

func (r *replay) add(v *view, s provedSpan) error {
	if s.err != nil {
		return s.err
	}
	if s.tree.Size != uint64(len(s.stored)) {
		return damaged("both records and their hashes are missing after record %d", s.first-1)
	}
	for _, lost := range s.lost {
		r.lost = r.lost.add(lost)
	}
	r.compareTree(s.span)

	if len(s.effects.objects) == 0 {
		return nil
	}
	if s.effects.earliest < r.time {
		return damaged("record %d is older than its predecessor", s.first)
	}
	r.time = s.effects.latest

	for id, seq := range s.effects.requests {
		if r.began.remembers(seq) {
			r.requests[id] = seq
		}
	}
	for key, changes := range s.effects.objects {
		if err := r.addObject(v, key, *changes, s.isPacked); err != nil {
			return err
		}
	}
	return nil
}

// compareTree adds a span to the tree, and compares its entries of the buckets tree and records.
func (r *replay) compareTree(s *span) {
	r.note(s.strays...)
	want := s.nodes
	if want == nil { // without all records, only the nodes above the span can be computed
		want = slices.Clone(s.storedNodes)
	}

	const last = spanRecords - 1
	if len(want) == spanRecords {
		want[last] = bytes.Clone(want[last][:spanLevel*hashSize])
		r.spans.Append(s.tree.Root(), func(_ uint, _ uint64, hash core.Hash) { want[last] = append(want[last], hash[:]...) })
	}

	for i := range want {
		isAbsent := s.stored[i] == nil && s.storedNodes[i] == nil
		if s.isPacked && isAbsent && i != last {
			continue
		}
		if !bytes.Equal(s.storedNodes[i], want[i]) {
			r.note(newFix(bucketTree, seqKey(s.first+uint64(i)), want[i]))
		}

		hasTwoCopies := s.isPacked && s.stored[i] != nil && s.records[i] != nil
		if hasTwoCopies && !bytes.Equal(s.stored[i], s.records[i]) {
			r.note(newFix(bucketRecords, seqKey(s.first+uint64(i)), s.records[i]))
		}
	}
}

// addObject applies the changes of one span to one object.
func (r *replay) addObject(v *view, key string, changes []change, isPacked bool) error {
	p := r.objects[key]
	var before pointer
	for i, c := range changes {
		old, err := r.acrossLost(v, key, p, c.seq-1)
		if err != nil {
			return err
		}
		if i == 0 {
			before = old
		}
		if len(r.lost) == 0 && c.ifSeq != core.AnySeq && c.ifSeq != old.currentSeq() {
			return damaged("record %d writes %s as of %d, but it was at %d", c.seq, objectName(key), c.ifSeq, old.currentSeq())
		}

		p = c.applyTo(old)
		if p != old && !isPacked {
			r.history.expect(key, p)
		}
	}

	if isPacked && staysInHistory(before.length > 0, p) {
		r.history.expect(key, p)
	}
	if p.length > 0 {
		r.objects[key] = p
	} else {
		delete(r.objects, key)
	}
	return nil
}

// acrossLost returns the version of an object as of a record, given the last one from an intact record. What a lost
// record has done to it is known only from bucket history.
func (r *replay) acrossLost(v *view, key string, known pointer, at uint64) (pointer, error) {
	if len(r.lost) == 0 || known.seq > r.lost[len(r.lost)-1].Last {
		return known, nil
	}
	p, err := version(v.tx.Bucket(bucketHistory).Cursor(), []byte(key), at)
	if err == nil && p.seq > known.seq && r.lost.has(p.seq) {
		// No hash protects this entry. If it is damaged, the object must not seem to be younger than the lost records,
		// because its entry in bucket objects would then be corrected with this one.
		if p.created > p.seq {
			p.created = 0
		}
		return p, nil
	}
	return known, err
}

// finish reads the rest of the log. Only the root proves all that was computed, so nothing is corrected before.
func (r *replay) finish(v *view) error {
	p := v.position
	if err := r.readSpans(v, p.Seq/spanRecords); err != nil {
		return err
	}
	last := proveSpan(v.readSpan(r.spans.Size), &r.buffers[0])
	if err := r.add(v, last); err != nil {
		return err
	}
	r.end = p.Seq

	if root := joinedRoot(r.spans, last.tree); root != p.Root {
		return damaged("the %d records have the root %s, but the position has %s", p.Seq, root, p.Root)
	}
	if r.time != p.Time && !r.lost.has(p.Seq) {
		return damaged("record %d does not have the time of the position", p.Seq)
	}

	if err := r.compareObjects(v); err != nil {
		return err
	}
	r.compareRequests(v)
	return r.writeFixes(v)
}
