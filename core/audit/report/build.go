package report

import (
	"context"
	"maps"
	"slices"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// Limits in bytes for the contents of records in a report. Of larger or further records it has only the hashes.
const (
	maxRecord  = 128 << 10
	maxRecords = 4 << 20
)

// MaxEarlier is the highest number of earlier checkpoints for which a report has proofs.
const MaxEarlier = 200

// Request has the parameters of a report.
type Request struct {
	Framework string
	Subject   string // the vulnerability, for the framework "patch"
	From      time.Time
	To        time.Time // end of the period, exclusive; zero, or later than now: now
	Zone      string    // IANA name of the time zone for the page
	// HashesOnly leaves out the contents of the records, for readers who may not read the log.
	HashesOnly bool
	// Earlier are the sizes of earlier checkpoints. The report proves that the log extends each of them.
	Earlier []uint64

	By, Node, Version string
	Key               string // public key of the signer
	Now               time.Time
}

func (r *Request) check() (*Framework, error) {
	framework, known := FrameworkOf(r.Framework)
	if !known {
		return nil, core.Errorf(core.CodeInvalid, "unknown framework %q", r.Framework).WithHint("soc2 or iso27001")
	}
	if about := r.Framework == Patching.ID; about != (r.Subject != "") {
		return nil, core.Errorf(core.CodeInvalid,
			"a report about patching is about one vulnerability, and others are about none").
			WithHint("`instar patch report CVE-2021-44228` makes one")
	}
	if !r.From.Before(r.To) {
		return nil, core.Errorf(core.CodeInvalid, "the period ends before it begins: from %s to %s",
			stamp(r.From), stamp(r.To))
	}
	if _, err := findZone(r.Zone); err != nil {
		return nil, err
	}
	if len(r.Earlier) > MaxEarlier {
		return nil, core.Errorf(core.CodeTooLarge, "a report extends at most %d checkpoints, not %d",
			MaxEarlier, len(r.Earlier))
	}
	return framework, nil
}

// endNow sets the end of a period that is not over to now. If the newest record is later because of the clock of a
// node, the period ends after that record.
func (r *Request) endNow(ctx context.Context, log core.Log, head core.TreeHead) error {
	if !r.To.IsZero() && !r.To.After(r.Now) {
		return nil
	}
	r.To = r.Now
	if head.Size == 0 {
		return nil
	}
	newest, err := log.Record(ctx, head.Size)
	if at := newest.Txn.Meta.Time; err == nil && !at.Before(r.To) {
		r.To = at.Add(time.Nanosecond)
	}
	return err
}

// beginWithLog sets the beginning of a report about one vulnerability to the first record, if it would be earlier.
func (r *Request) beginWithLog(ctx context.Context, log core.Log, head core.TreeHead) error {
	if r.Subject == "" || head.Size == 0 {
		return nil
	}
	first, err := log.Record(ctx, 1)
	if at := first.Txn.Meta.Time; err == nil && r.From.Before(at) {
		r.From = at
	}
	return err
}

// findZone returns a time zone. It refuses the local one of the machine, which would give another report on each
// machine.
func findZone(name string) (*time.Location, error) {
	location, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, core.Errorf(core.CodeInvalid, "unknown time zone %q", name).
			WithHint("UTC, or a name such as Europe/Berlin")
	}
	return location, nil
}

// collectLog reads the log up to head.
func collectLog(ctx context.Context, source audit.Source, head core.TreeHead, r *Report) (*collector, error) {
	c := newCollector(r, head.Root, r.Key)
	if head.Size == 0 {
		return c, nil
	}
	for rec, err := range source.Changes(ctx, 0) {
		if err == nil {
			err = c.add(&rec)
		}
		if err != nil {
			return nil, err
		}
		if rec.Seq == head.Size {
			break
		}
	}
	return c, nil
}

// Build returns a report of the current log. It reads the log once, or twice for a vulnerability with several ids, and
// keeps only the data of the report in memory.
func Build(ctx context.Context, source audit.Source, request Request, signers ...note.Signer) (*Report, error) {
	head, err := source.Head(ctx)
	if err != nil {
		return nil, err
	}
	if err := request.endNow(ctx, source, head); err != nil {
		return nil, err
	}
	if err := request.beginWithLog(ctx, source, head); err != nil {
		return nil, err
	}
	framework, err := request.check()
	if err != nil {
		return nil, err
	}
	checkpoint, err := audit.SignCheckpoint(head, signers...)
	if err != nil {
		return nil, err
	}
	r := &Report{
		Format: Format, Edition: Edition, Framework: request.Framework, Subject: request.Subject,
		From: request.From.UTC(), To: request.To.UTC(), Zone: zoneName(request.Zone),
		Created: request.Now.UTC().Truncate(time.Second), By: request.By, Node: request.Node, Version: request.Version,
		Checkpoint: checkpoint, Key: request.Key, Controls: framework.Controls, Silent: framework.Silent,
	}
	c, err := collectLog(ctx, source, head, r)
	if err == nil && !c.misdated.IsZero() { // a wrong clock must not take changes out of their report
		r.To = c.misdated.Add(time.Nanosecond)
		c, err = collectLog(ctx, source, head, r)
	}
	if err == nil && len(c.foundAliases) > 0 { // earlier records may have the subject under one of these ids only
		r.Aliases = c.foundAliases
		c, err = collectLog(ctx, source, head, r)
	}
	if err != nil {
		return nil, err
	}
	r.KeyRecord, r.Lineage, r.Period, r.Topics = c.keyRecord, c.lineage, c.period, c.result()
	r.Records, err = prove(ctx, source, head, c.cited(r.Topics), func(seq uint64) bool {
		// needed to verify the signer and the log
		return !request.HashesOnly || seq == c.keyRecord || slices.Contains(c.lineage, seq)
	})
	if err != nil {
		return nil, err
	}
	if err := r.extend(ctx, source, head, request.Earlier); err != nil {
		return nil, err
	}
	// A restore may have replaced the log in the meantime.
	if now, err := source.HeadAt(ctx, head.Size); err != nil || now != head {
		return nil, core.Errorf(core.CodeConflict, "the log was replaced by a restore while the report was made").
			WithHint("make it again")
	}
	return r, nil
}

func zoneName(name string) string {
	if name == "" {
		return "UTC"
	}
	return name
}

// cited returns the records that a report cites, sorted: those of its rows, of restores, and at both ends of the
// period.
func (c *collector) cited(topics []Topic) []uint64 {
	seqs := map[uint64]bool{}
	for i := range topics {
		for j := range topics[i].Rows {
			for _, seq := range topics[i].Rows[j].Records {
				seqs[seq] = true
			}
		}
	}
	for _, seq := range c.lineage {
		seqs[seq] = true
	}
	for _, seq := range []uint64{c.before, c.period.First, c.period.Last, c.after, c.keyRecord} {
		seqs[seq] = true
	}
	delete(seqs, 0)
	return slices.Sorted(maps.Keys(seqs))
}

// prove returns the cited records with their proofs. whole selects those that may be included with their contents.
func prove(
	ctx context.Context, log core.Log, head core.TreeHead, cited []uint64, whole func(seq uint64) bool,
) ([]Record, error) {
	out := make([]Record, 0, len(cited))
	bytes := 0
	for _, seq := range cited {
		rec, err := log.Record(ctx, seq)
		if err != nil {
			return nil, err
		}
		path, err := log.InclusionProof(ctx, seq, head.Size)
		if err != nil {
			return nil, err
		}
		proven := Record{Seq: seq, Path: path}
		if size := len(rec.Raw); !whole(seq) || size > maxRecord || bytes+size > maxRecords {
			proven.Leaf = &rec.LeafHash
		} else {
			proven.Raw = rec.Raw
			bytes += size
		}
		out = append(out, proven)
	}
	return out, nil
}

// extend adds the proofs that the log extends earlier ones of the given sizes.
func (r *Report) extend(ctx context.Context, log core.Log, head core.TreeHead, sizes []uint64) error {
	sizes = slices.Compact(slices.Sorted(slices.Values(sizes)))
	for _, size := range sizes {
		if size == 0 || size >= head.Size { // there is no proof for these
			continue
		}
		path, err := log.ConsistencyProof(ctx, size, head.Size)
		if err != nil {
			return err
		}
		r.Earlier = append(r.Earlier, Extension{Size: size, Path: path})
	}
	return nil
}
