package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Report is the result of VerifyExport. If there is a Failure, Records counts the valid records before it.
type Report struct {
	Origin      string       `json:"origin"`
	Records     uint64       `json:"records"`
	Root        core.Hash    `json:"root"` // over the verified records
	Bytes       int64        `json:"bytes"`
	First       time.Time    `json:"first,omitzero"` // time of the first record
	Last        time.Time    `json:"last,omitzero"`
	Objects     int          `json:"objects"`             // number of objects after the last record
	Checkpoints []Checkpoint `json:"checkpoints"`         // in the export, verified
	Signed      bool         `json:"signed"`              // signatures of known keys were required and are valid
	Published   *Comparison  `json:"published,omitempty"` // comparison with published checkpoints and records
	Failure     *Failure     `json:"failure,omitempty"`
}

// Failure is the first mistake in an export.
type Failure struct {
	Seq    uint64 `json:"seq"`    // the invalid record; 0: the header
	Offset int64  `json:"offset"` // its position in the file
	Reason string `json:"reason"`
}

// VerifyExport verifies an export without the cluster. It checks
//
//   - the signatures that trust requires,
//   - the hash of every record, and the Merkle root at every checkpoint,
//   - that no record is missing and times never decrease,
//   - that every write names the previous record of its object correctly.
//
// It stops at the first mistake, which it returns as an error and in Report.Failure. Errors of the reader are returned
// unchanged.
func VerifyExport(r io.Reader, trust Trust) (Report, error) {
	v := &verification{in: newExportReader(r), writers: make(map[string]*uint64)}
	err := v.run(trust)
	v.report.Bytes = v.in.offset
	v.report.Root = v.tree.Root()
	v.report.Objects = len(v.writers)
	if err != nil && v.report.Failure == nil {
		v.report.Failure = &Failure{Seq: v.report.Records + 1, Offset: v.in.line, Reason: err.Error()}
		if v.header.origin == "" || v.inHeader {
			v.report.Failure.Seq = 0
		}
	}
	return v.report, err
}

// verification is the state of VerifyExport.
type verification struct {
	in       *exportReader
	header   exportHeader
	inHeader bool
	heads    []core.TreeHead // that the log must contain
	tree     Frontier
	writers  map[string]*uint64 // by "kind\x00id" of each existing object: the record that wrote it last
	lastTime int64
	report   Report
	capture  *capture // nil: no proof is needed
	known    *Published
}

func (v *verification) run(trust Trust) error {
	if err := v.readHeader(trust); err != nil {
		return err
	}
	if err := v.checkHeads(); err != nil {
		return err
	}
	v.known = trust.Published
	if v.known == nil {
		return v.records()
	}
	v.known.begin(v.header.origin)
	if err := v.records(); err != nil {
		return err
	}
	return v.comparePublished(trust.Live)
}

// comparePublished adds the comparison with published records to the report.
func (v *verification) comparePublished(live bool) error {
	comparison, wrong := v.known.conclude(v.header.origin, v.header.records, live)
	v.report.Published = &comparison
	if wrong != nil {
		err := wrong.explain(v.header.records)
		v.report.Failure = &Failure{Seq: wrong.confirmed + 1, Offset: wrong.offset, Reason: err.Error()}
		return err
	}
	if comparison.Checkpoints+comparison.Records == 0 {
		return core.Errorf(core.CodeInvalid, "nothing that was published is about the records of %s", v.header.origin).
			WithHint("it is about other logs, or about newer records: %d checkpoints and records are newer, %d were "+
				"taken back by a restore",
				comparison.Newer, comparison.Lost)
	}
	return nil
}

func (v *verification) readHeader(trust Trust) error {
	v.inHeader = true
	var err error
	v.header, err = v.in.header()
	if err != nil {
		return err
	}
	v.report.Origin = v.header.origin
	heads := append([]core.TreeHead(nil), trust.Heads...)
	for _, text := range v.header.checkpoints {
		c, err := OpenCheckpoint(text, trust)
		if err != nil {
			return err
		}
		heads = append(heads, c.Head)
		v.report.Checkpoints = append(v.report.Checkpoints, c)
	}
	for _, head := range heads {
		if head.Origin != v.header.origin {
			return corrupt("the export is of the log %q, a checkpoint is of %q", v.header.origin, head.Origin)
		}
		if head.Size > v.header.records {
			return corrupt("the export has %d records, but a checkpoint covers %d: records are missing at its end",
				v.header.records, head.Size)
		}
	}
	v.heads = heads
	v.report.Signed = len(trust.Keys) > 0
	v.inHeader = false
	return nil
}

// conclude makes the checks of a batch that depend on earlier records.
func (v *verification) conclude(b *batch) error {
	whole := v.capture == nil && !v.headWithin(b)
	for i := range b.frames {
		f := &b.frames[i]
		if v.capture != nil && v.capture.seq == f.seq {
			v.capture.raw = bytes.Clone(b.data[f.begin:f.end])
		}
		err := v.concludeRecord(f)
		if err == nil && v.known != nil {
			v.known.compareRecord(f, b.data[f.begin:f.end])
		}
		switch {
		case err == nil && !whole:
			v.tree.Append(f.leaf, v.capture.visitor())
			err = v.checkHeads()
		case err != nil && whole:
			for k := range b.frames[:i] { // the report has the root of the valid records
				v.tree.Append(b.frames[k].leaf, nil)
			}
		}
		if err != nil {
			return v.recordFailure(f, err)
		}
	}
	if !whole || len(b.frames) == 0 {
		return nil
	}
	for _, s := range b.subtrees.roots {
		v.tree.appendSubtree(s.level, s.hash)
	}
	if err := v.checkHeads(); err != nil {
		return v.recordFailure(&b.frames[len(b.frames)-1], err)
	}
	return nil
}

// headWithin reports whether a known tree head ends inside the batch.
func (v *verification) headWithin(b *batch) bool {
	end := v.tree.Size + uint64(len(b.frames))
	return slices.ContainsFunc(v.heads, func(h core.TreeHead) bool { return h.Size > v.tree.Size && h.Size < end })
}

func (v *verification) recordFailure(f *frame, err error) error {
	v.report.Failure = &Failure{Seq: f.seq, Offset: f.offset, Reason: err.Error()}
	return err
}

func (v *verification) concludeRecord(f *frame) error {
	switch {
	case f.altered:
		return corrupt("record %d at byte %d: its bytes have the leaf hash %s, not %s: the record was altered",
			f.seq, f.offset, f.leaf, f.claimed)
	case f.err != nil:
		return core.Errorf(core.CodeOf(f.err), "record %d at byte %d: %w", f.seq, f.offset, f.err)
	case f.seq > 1 && f.time < v.lastTime:
		return corrupt("record %d at byte %d is from %s, before its predecessor of %s",
			f.seq, f.offset, stamp(f.time), stamp(v.lastTime))
	}
	for i := range f.ops {
		if err := v.checkWrite(f, &f.ops[i]); err != nil {
			return err
		}
	}
	if f.seq == 1 {
		v.report.First = stamp(f.time)
	}
	v.lastTime, v.report.Last, v.report.Records = f.time, stamp(f.time), f.seq
	return nil
}

// checkWrite checks that a write names the previous record of its object correctly.
func (v *verification) checkWrite(f *frame, op *write) error {
	last, exists := v.writers[string(op.key)]
	have := uint64(0)
	if exists {
		have = *last
	}
	if op.ifSeq != core.AnySeq && op.ifSeq != have {
		kind, id, _ := bytes.Cut(op.key, []byte{0})
		return corrupt(
			"record %d at byte %d writes %s %q as record %d left it, but the one before that wrote it is %d (0: none)",
			f.seq, f.offset, kind, id, op.ifSeq, have)
	}
	switch {
	case op.delete:
		delete(v.writers, string(op.key))
	case exists:
		*last = f.seq
	default:
		seq := f.seq
		v.writers[string(op.key)] = &seq
	}
	return nil
}

// checkHeads compares the root with the known tree heads of the same size.
func (v *verification) checkHeads() error {
	for _, head := range v.heads {
		if head.Size == v.tree.Size && head.Root != v.tree.Root() {
			return corrupt("the first %d records have the root %s, but a checkpoint of %q has %s: records were "+
				"altered together with their hashes",
				head.Size, v.tree.Root(), head.Origin, head.Root)
		}
	}
	return nil
}

func stamp(nanos int64) time.Time { return time.Unix(0, nanos).UTC() }

// readEnd checks that the export ends with the line "end COUNT ROOT". The root must be that of the last checkpoint,
// which checkHeads has verified.
func (v *verification) readEnd() error {
	line, err := v.in.next()
	if err != nil {
		return err
	}
	last := v.report.Checkpoints[len(v.report.Checkpoints)-1].Head
	if want := fmt.Sprintf("end %d %s", v.header.records, last.Root); string(line) != want ||
		last.Size != v.header.records {
		return corrupt("byte %d: the last line is %.100q, want %q of the last checkpoint", v.in.line, line, want)
	}
	switch _, err := v.in.in.ReadByte(); {
	case err == nil:
		return corrupt("byte %d: there is more data after the end", v.in.offset)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("read export at byte %d: %w", v.in.offset, err)
	}
	return nil
}
