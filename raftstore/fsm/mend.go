package fsm

import (
	"bytes"
	"context"
	"slices"

	"github.com/instarhq/instar/core"
)

// Source returns the bytes of records from another copy of the log: at least the first one of the range, or an error.
// It need not be trusted, because only records that match the file's own hashes are taken.
type Source func(ctx context.Context, r Range) ([][]byte, error)

// Mended is the result of a check with repairs.
type Mended struct {
	Found Damage // before them
	Left  Damage // after them
}

// Mend checks the file like Verify, but in short transactions. It takes damaged records from the sources, and computes
// damaged indexes again. It calls rest between its steps; if that is nil, it uses all cores.
func (m *Machine) Mend(ctx context.Context, rest func(), sources ...Source) (Mended, error) {
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	if err := m.Flush(); err != nil {
		return Mended{}, err
	}

	f := m.currentFile()
	a := m.access(ctx, f, rest)
	var result Mended
	err := a.read(func(v *view) error { return f.checkPages(v.tx) })
	if err == nil {
		result, err = mend(ctx, a, sources)
	} else {
		result.Found, err = asBroken(err)
		result.Left = result.Found
	}
	if err != nil {
		// A repair that could not be written must not hide the damage.
		if result.Found.Err() != nil {
			f.damage.Store(&result.Found)
		}
		return result, err
	}

	f.damage.Store(&result.Left)
	f.nextToPack = 0 // spans that were damaged can be packed now
	return result, nil
}

// Refill asks the sources again for the records that the last check has left damaged, and reports whether it got any.
// It reads only their spans. Damage shows the result after the next Mend.
func (m *Machine) Refill(ctx context.Context, sources ...Source) (bool, error) {
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	a := m.access(ctx, m.currentFile(), nil)
	return refill(ctx, a, m.Damage().Records, sources)
}

// Damage returns what the last check of the current file has left.
func (m *Machine) Damage() Damage {
	if f := m.currentFile(); f != nil {
		return *f.damage.Load()
	}
	return Damage{}
}

// Suspicion receives a value when the file should be checked soon, such as after a read of a damaged record.
func (m *Machine) Suspicion() <-chan struct{} { return m.suspicion }

// AcceptDamage lists the records that the last check has left damaged as holes. Older versions cannot open the file
// afterwards. It refuses if current objects are damaged.
func (m *Machine) AcceptDamage(ctx context.Context) error {
	m.upkeep.Lock()
	defer m.upkeep.Unlock()
	f, damage := m.currentFile(), m.Damage()
	if !damage.IsUsable() || len(damage.Records) == 0 {
		return explain(m.path, damage.Err())
	}

	if err := m.write(ctx, f, func(v *view) error { return writeHoles(v.tx, damage.Lost()) }); err != nil {
		return err
	}
	f.damage.Store(&Damage{Holes: damage.Lost()})
	return nil
}

// mendFile is Mend for a file that no machine uses. A file that is broken is an error.
func mendFile(ctx context.Context, path string, sources ...Source) (result Mended, err error) {
	err = accessClosed(ctx, path, false, func(a access) (err error) {
		result, err = mend(ctx, a, sources)
		if err == nil && result.Left.Broken != "" {
			return result.Left.Err()
		}
		return err
	})
	return result, err
}

func mend(ctx context.Context, a access, sources []Source) (result Mended, err error) {
	r := newReplay(a)
	result.Found, err = r.run()
	if err != nil {
		return result, err
	}
	result.Left = result.Found

	hasChanged, err := refill(ctx, a, result.Found.Lost(), sources)
	if err != nil {
		return result, err
	}
	if hasChanged {
		r = newReplay(a)
		result.Left, err = r.run()
		if err != nil {
			return result, err
		}
	}

	if result.Left.Index != "" {
		correction := newReplay(a)
		correction.corrects, correction.history.suspects = true, r.history.sums
		if _, err := correction.run(); err != nil {
			return result, err
		}
		result.Left, err = newReplay(a).run()
		if err != nil {
			return result, err
		}
	}

	// A hole that was filled is no longer accepted: new damage there must be reported.
	if result.Left.Broken == "" && !slices.Equal(r.accepted, result.Left.Holes) {
		err = a.write(func(v *view) error { return writeHoles(v.tx, result.Left.Holes) })
	}
	return result, err
}

// refill replaces lost records by those of the sources, and reports whether it has changed the file.
func refill(ctx context.Context, a access, lost Ranges, sources []Source) (hasChanged bool, err error) {
	var numbers []uint64
	for _, r := range lost {
		for number := spanOf(r.First); number <= spanOf(r.Last); number++ {
			numbers = append(numbers, number)
		}
	}

	for _, number := range slices.Compact(numbers) {
		for _, source := range sources {
			took, err := refillSpan(ctx, a, number, source)
			if err != nil {
				return hasChanged, err
			}
			hasChanged = hasChanged || took
		}
	}
	return hasChanged, nil
}

func refillSpan(ctx context.Context, a access, number uint64, source Source) (took bool, err error) {
	var lost Ranges
	var isPacked bool
	err = a.read(func(v *view) error {
		s := v.readSpan(number)
		s.prove(new([]byte))
		lost, isPacked = s.lost, s.isPacked
		return nil
	})
	if err != nil {
		return false, err
	}

	// No transaction is open while another node is asked.
	offered := fetch(ctx, source, lost, isPacked)
	if len(offered) == 0 {
		return false, nil
	}

	err = a.write(func(v *view) (err error) {
		took, err = v.takeRecords(number, offered)
		return err
	})
	return took, err
}

// fetch returns those of the wanted records that a source gives, by their numbers. If needsAll, it gives up at the
// first one that the source lacks: one hash proves a whole block, so a part of it cannot be checked.
func fetch(ctx context.Context, source Source, wanted Ranges, needsAll bool) map[uint64][]byte {
	offered := map[uint64][]byte{}
	for _, r := range wanted {
		for r.First <= r.Last {
			records, err := source(ctx, r)
			if core.CodeOf(err) == core.CodeCorrupt && !needsAll {
				r.First++ // the source may have the next one
				continue
			}
			if err != nil || len(records) == 0 {
				break
			}
			for _, raw := range records {
				offered[r.First] = raw
				r.First++
			}
		}
	}
	return offered
}

// takeRecords writes the offered records that the span lacks, as far as the file's own hashes confirm them.
func (v *view) takeRecords(number uint64, offered map[uint64][]byte) (took bool, err error) {
	s := v.readSpan(number)
	s.prove(new([]byte))
	records := slices.Clone(s.records)
	for i := range records {
		if records[i] == nil {
			records[i] = offered[s.first+uint64(i)]
		}
	}
	tree, nodes := hashRecords(records)
	isWhole := s.matches(tree)

	if s.isPacked && isWhole {
		encoder, err := newEncoder()
		if err != nil {
			return false, err
		}
		return true, putBlock(v.tx, number, encodeBlock(encoder, number, records))
	}

	for i, raw := range records {
		isConfirmed := isWhole || bytes.HasPrefix(s.storedNodes[i], nodes[i][:hashSize])
		if !isConfirmed || bytes.Equal(raw, s.stored[i]) {
			continue
		}
		if err := v.tx.Bucket(bucketRecords).Put(seqKey(s.first+uint64(i)), raw); err != nil {
			return false, err
		}
		took = true
	}
	return took, nil
}

// sourceBytes is the size of one answer of a Source, unless a single record is larger.
const sourceBytes = 1 << 20

// RawRecords is the machine as a Source.
func (m *Machine) RawRecords(_ context.Context, r Range) (records [][]byte, err error) {
	err = m.view(func(v *view) error {
		return catch(func() (err error) {
			records, err = v.rawRecords(r)
			return err
		})
	})
	return records, err
}

func (v *view) rawRecords(r Range) (records [][]byte, err error) {
	if r.First == 0 || r.First > v.position.Seq {
		return nil, v.errNoRecord(r.First)
	}

	size := 0
	for seq := r.First; seq <= min(r.Last, v.position.Seq); seq++ {
		record, err := v.record(seq)
		size += len(record.raw)
		isEnd := err != nil || size > sourceBytes
		if isEnd && len(records) > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
		records = append(records, bytes.Clone(record.raw))
	}
	return records, nil
}
