package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/instarhq/instar/core"
)

// Published has checkpoints, streamed records and earlier exports that were stored outside of the cluster. With them
// VerifyExport can detect that the whole log was rewritten, which is not visible in the log alone.
type Published struct {
	heads  map[uint64][]publishedHash // by size
	leaves map[uint64][]publishedHash // by sequence number

	cluster   string // common beginning of the origins of the verified log and its earlier generations
	tree      Frontier
	confirmed uint64            // the records up to this one match the published ones
	offset    int64             // position of the next record in the export
	ended     map[string]uint64 // by origin: the number of records that a restore has kept of an earlier log
	wrong     []contradiction
	equal     Comparison
}

type publishedHash struct {
	origin string
	hash   core.Hash
	source string
}

// contradiction is a published checkpoint or record that does not match the log.
type contradiction struct {
	publishedHash
	seq       uint64
	leaf      bool
	confirmed uint64
	offset    int64
}

// Comparison is the result of comparing a log with published checkpoints and records.
type Comparison struct {
	Checkpoints int    `json:"checkpoints"` // that match the log
	Records     int    `json:"records"`     // that match the log
	Through     uint64 `json:"through"`     // the records up to this one match the published ones
	// Lost are published checkpoints and records that a restore has undone.
	Lost int `json:"lost,omitempty"`
	// Newer are those that are newer than the export.
	Newer int `json:"newer,omitempty"`
	// Others are the origins of other published logs.
	Others []string `json:"others,omitempty"`
}

// NewPublished returns an empty Published.
func NewPublished() *Published {
	return &Published{
		heads: map[uint64][]publishedHash{}, leaves: map[uint64][]publishedHash{}, ended: map[string]uint64{},
	}
}

// Add adds a file with checkpoints, with records in JSON, or with an export. CodeUnsupported: it is none of these.
func (p *Published) Add(source string, r io.Reader, trust Trust) error {
	// Programs on Windows may write a byte order mark and UTF-16.
	in := newExportReader(transform.NewReader(r, unicode.BOMOverride(transform.Nop)))
	begin, err := in.in.Peek(len(exportMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: %w", source, err)
	}
	switch first := bytes.TrimLeft(begin, " \r\n\t"); {
	case string(begin) == exportMagic:
		err = p.addExport(source, in, trust)
	case len(first) > 0 && (first[0] == '{' || first[0] == '['):
		err = p.addRecords(source, in.in)
	default:
		err = p.addCheckpoints(source, in.in, trust)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", source, err)
	}
	return nil
}

func (p *Published) addHead(source, note string, trust Trust) error {
	checkpoint, err := OpenCheckpoint(note, trust)
	if err != nil {
		return err
	}
	h := checkpoint.Head
	p.heads[h.Size] = append(p.heads[h.Size], publishedHash{h.Origin, h.Root, source})
	return nil
}

func (p *Published) addLeaf(source, origin string, seq uint64, leaf core.Hash) {
	p.leaves[seq] = append(p.leaves[seq], publishedHash{origin, leaf, source})
}

// addExport adds the checkpoints and the hash of every record.
func (p *Published) addExport(source string, in *exportReader, trust Trust) error {
	header, err := in.header()
	if err != nil {
		return err
	}
	for _, note := range header.checkpoints {
		if err := p.addHead(source, note, trust); err != nil {
			return err
		}
	}
	for range header.records {
		line, err := in.next()
		if err != nil {
			return err
		}
		seq, size, name, err := in.recordLine(line)
		if err != nil {
			return err
		}
		var leaf core.Hash
		if err := leaf.UnmarshalText(line[name:]); err != nil {
			return err
		}
		p.addLeaf(source, header.origin, seq, leaf)
		skipped, err := in.in.Discard(size + 1)
		in.offset += int64(skipped)
		if err != nil {
			return corrupt("the export is cut off at byte %d", in.offset)
		}
	}
	return nil
}

// sentRecord has the needed fields of a record that a stream has sent.
type sentRecord struct {
	Origin   string    `json:"origin"`
	Seq      uint64    `json:"seq"`
	LeafHash core.Hash `json:"leaf_hash"`
}

// maxSentBytes limits a record, or an array of records, because it is decoded in memory.
const maxSentBytes = 256 << 20

// addRecords adds records from JSON objects and arrays of objects.
func (p *Published) addRecords(source string, in io.Reader) error {
	limited := &io.LimitedReader{R: in}
	for decoder := json.NewDecoder(limited); ; {
		var data json.RawMessage
		limited.N = maxSentBytes
		if err := decoder.Decode(&data); err != nil {
			if limited.N == 0 {
				return core.Errorf(core.CodeTooLarge, "a JSON value is larger than the limit of %d MiB", maxSentBytes>>20).
					WithHint("write one record on each line, instead of one array")
			}
			if errors.Is(err, io.EOF) {
				return nil
			}
			return core.Errorf(core.CodeUnsupported, "it is not valid JSON at byte %d: %w", decoder.InputOffset(), err)
		}
		records := make([]sentRecord, 1)
		var err error
		if data[0] == '[' {
			err = json.Unmarshal(data, &records)
		} else {
			err = json.Unmarshal(data, &records[0])
		}
		if err != nil || slices.ContainsFunc(records, func(r sentRecord) bool { return r.Origin == "" || r.Seq == 0 }) {
			return core.Errorf(core.CodeUnsupported, "the JSON before byte %d is not a record of the audit log",
				decoder.InputOffset())
		}
		for _, r := range records {
			p.addLeaf(source, r.Origin, r.Seq, r.LeafHash)
		}
	}
}

// signaturePrefix begins each signature line of a signed note.
const signaturePrefix = "— "

// addCheckpoints adds signed notes from one file. Each note ends after its signature lines.
func (p *Published) addCheckpoints(source string, in *bufio.Reader, trust Trust) error {
	data, err := io.ReadAll(io.LimitReader(in, 64<<20))
	if err != nil {
		return err
	}
	var note strings.Builder
	signed := false
	for line := range strings.Lines(string(data)) {
		line = strings.Trim(line, " \t\r\n\ufeff") + "\n"
		if line == "\n" && note.Len() == 0 {
			continue
		}
		if signed && !strings.HasPrefix(line, signaturePrefix) {
			if line == "\n" {
				continue
			}
			if err := p.addHead(source, note.String(), trust); err != nil {
				return err
			}
			note.Reset()
			signed = false
		}
		note.WriteString(line)
		signed = signed || strings.HasPrefix(line, signaturePrefix)
	}
	err = p.addHead(source, note.String(), trust)
	if core.CodeOf(err) == core.CodeCorrupt && !signed {
		return core.Errorf(core.CodeUnsupported, "it holds neither checkpoints nor records of the audit log")
	}
	return err
}

// begin sets the log that is compared. The generations of one cluster are different logs with the same beginning of the
// origin.
func (p *Published) begin(origin string) { p.cluster = origin[:strings.LastIndex(origin, "/")+1] }

// compareRecord compares a record, and the root of the tree after it, with the published ones.
func (p *Published) compareRecord(f *frame, raw []byte) {
	if f.seq == p.confirmed+1 {
		p.offset = f.offset
	}
	p.tree.Append(f.leaf, nil)
	if bytes.Contains(raw, []byte(core.KindLineage)) {
		p.noteRestore(f.seq, raw)
	}
	confirmed := p.confirmed
	for _, known := range p.leaves[f.seq] {
		if known.hash != f.leaf || !strings.HasPrefix(known.origin, p.cluster) {
			p.wrong = append(p.wrong, contradiction{known, f.seq, true, f.seq - 1, f.offset})
			continue
		}
		p.equal.Records++
		if p.confirmed == f.seq-1 {
			confirmed = f.seq
		}
	}
	if heads := p.heads[f.seq]; len(heads) > 0 {
		root := p.tree.Root()
		for _, known := range heads {
			if known.hash != root || !strings.HasPrefix(known.origin, p.cluster) {
				p.wrong = append(p.wrong, contradiction{known, f.seq, false, p.confirmed, p.offset})
				continue
			}
			p.equal.Checkpoints++
			confirmed = f.seq
		}
	}
	p.confirmed = confirmed
}

// noteRestore remembers that the log continues a snapshot of an earlier log.
func (p *Published) noteRestore(seq uint64, raw []byte) {
	record, err := DecodeRecord(seq, raw)
	if err != nil {
		return // the verification reports the error
	}
	for i := range record.Txn.Ops {
		var lineage core.Lineage
		if op := &record.Txn.Ops[i]; op.Kind == core.KindLineage && json.Unmarshal(op.Value, &lineage) == nil {
			p.ended[lineage.Previous.Origin] = lineage.Previous.Size
		}
	}
}

// conclude returns the result after the last record, and the first contradiction if the log was rewritten. complete
// means that the log must have all published records.
func (p *Published) conclude(origin string, size uint64, complete bool) (Comparison, *contradiction) {
	out := p.equal
	out.Through = p.confirmed
	var first *contradiction
	blame := func(c contradiction) {
		switch kept, restored := p.ended[c.origin]; {
		case !strings.HasPrefix(c.origin, p.cluster):
			if !slices.Contains(out.Others, c.origin) {
				out.Others = append(out.Others, c.origin)
			}
		case c.origin != origin && (!restored || c.seq > kept):
			out.Lost++
		case c.seq > size && !complete:
			out.Newer++
		case first == nil || c.seq < first.seq || c.seq == first.seq && c.leaf:
			first = &c
		}
	}
	for _, c := range p.wrong {
		blame(c)
	}
	newer := func(all map[uint64][]publishedHash, leaf bool) {
		for seq, published := range all {
			for _, known := range published {
				if seq > size {
					blame(contradiction{known, seq, leaf, size, 0})
				}
			}
		}
	}
	newer(p.heads, false)
	newer(p.leaves, true)
	slices.Sort(out.Others)
	return out, first
}

// explain returns an error with the position where the log was rewritten.
func (c *contradiction) explain(size uint64) error {
	switch {
	case c.seq > size:
		return corrupt("the log ends with record %d, but record %d was published (%s): records are missing at its end",
			size, c.seq, c.source)
	case c.leaf:
		return corrupt("the log was rewritten from record %d on, or before it: it is not the one that was published (%s)",
			c.seq, c.source)
	case c.confirmed == 0:
		return corrupt("the log was rewritten: its first %d records have another root than was published (%s)",
			c.seq, c.source)
	}
	return corrupt(
		"the log was rewritten from one of the records %d to %d on: the first %d are as published, the first %d are not (%s)",
		c.confirmed+1, c.seq, c.confirmed, c.seq, c.source)
}

// Heads returns the tree heads of all checkpoints, sorted by size.
func (p *Published) Heads() []core.TreeHead {
	var all []core.TreeHead
	for size, heads := range p.heads {
		for _, h := range heads {
			all = append(all, core.TreeHead{Origin: h.origin, Size: size, Root: h.hash})
		}
	}
	slices.SortFunc(all, func(a, b core.TreeHead) int {
		return cmp.Or(cmp.Compare(a.Size, b.Size), cmp.Compare(a.Origin, b.Origin), slices.Compare(a.Root[:], b.Root[:]))
	})
	return slices.Compact(all)
}

// CheckRecord compares a record with the published one. CodeCorrupt: they differ.
func (p *Published) CheckRecord(origin string, seq uint64, leaf core.Hash) error {
	for _, known := range p.leaves[seq] {
		if known.origin == origin && known.hash != leaf {
			return corrupt("the log was rewritten from record %d on, or before it: it is not the one that was published (%s)",
				seq, known.source)
		}
	}
	return nil
}

// AddCheckpoint adds one signed tree head. source is for error messages.
func (p *Published) AddCheckpoint(source, note string, trust Trust) error {
	return p.addHead(source, note, trust)
}
