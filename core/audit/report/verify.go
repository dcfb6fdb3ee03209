package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/note"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// Result is the result of verifying a report.
type Result struct {
	Framework string        `json:"framework"`
	From      time.Time     `json:"from"`
	To        time.Time     `json:"to"`
	Head      core.TreeHead `json:"head"`
	SignedBy  string        `json:"signed_by"`
	// Trusted is set if the caller has given the key. Otherwise the key is only known from the log itself, which a
	// forger could have written as well.
	Trusted bool `json:"trusted"`
	Records int  `json:"records"` // number of records that are in the log
	Rows    int  `json:"rows"`    // number of rows that could be computed again
	// Unfounded counts the rows that could not, because the report has only the hashes of their records.
	Unfounded int `json:"unfounded,omitempty"`
	// Sampled are the tables that have only a sample of their rows.
	Sampled []string `json:"sampled,omitempty"`
	// Edition is set if the report has another edition than this program, so that its tables were not computed again.
	Edition int `json:"edition,omitempty"`
	// Kept counts the checkpoints of the auditor that the log contains.
	Kept int `json:"kept,omitempty"`
	// Lost counts those that a restore has undone. Unproven are those for which the report has no proof.
	Lost     int      `json:"lost,omitempty"`
	Unproven []uint64 `json:"unproven,omitempty"`
	// Complete means that the whole log results in the same tables, so that no row is missing.
	Complete bool `json:"complete,omitempty"`
}

// verification is the state of Verify.
type verification struct {
	*Report
	Result
	records map[uint64]*core.Record // those that the report includes with their contents
	cited   map[uint64]bool
	lineage []core.Lineage
}

// Verify verifies a report without the cluster. It checks the signature of the page and its data, that every record is
// in the log of the checkpoint, and that the tables match the records. trust has the trusted keys and the checkpoints
// that an auditor has kept.
func Verify(f *File, trust audit.Trust) (Result, error) {
	v, err := verify(f, trust)
	if err != nil {
		return Result{}, err
	}
	return v.Result, nil
}

// VerifyWith is Verify, and also computes all tables again from an export of the whole log. It calls open twice to read
// it.
func VerifyWith(f *File, trust audit.Trust, open func() (io.ReadCloser, error)) (Result, error) {
	v, err := verify(f, trust)
	if err != nil {
		return Result{}, err
	}
	if !v.isComputable() {
		return v.Result, core.Errorf(core.CodeUnsupported,
			"the report is of edition %d, this instar makes edition %d and cannot compute it again", v.Report.Edition, Edition).
			WithHint("use the version that has made it: %s", v.Version)
	}
	if err := v.recompute(trust, open); err != nil {
		return Result{}, err
	}
	v.Complete = true
	return v.Result, nil
}

func verify(f *File, trust audit.Trust) (*verification, error) {
	v := &verification{Report: &Report{}, records: map[uint64]*core.Record{}, cited: map[uint64]bool{}}
	if err := json.Unmarshal(f.Data, v.Report); err != nil {
		return nil, errAltered("its data cannot be read: %v", err)
	}
	if v.Format != Format {
		return nil, core.Errorf(core.CodeUnsupported, "the report is in format %d, this instar reads format %d",
			v.Format, Format).
			WithHint("verify it with the version of instar that made it, or a newer one")
	}
	v.Result.Framework, v.Result.From, v.Result.To = v.Report.Framework, v.Report.From, v.Report.To
	if !v.isComputable() {
		v.Result.Edition = v.Report.Edition
	}
	for _, check := range []func() error{
		func() error { return v.checkSignature(f, trust) },
		v.checkRecords,
		v.checkSigner, v.readLineage,
		func() error { return v.compareKept(trust) },
		v.checkTables,
	} {
		if err := check(); err != nil {
			return nil, err
		}
	}
	return v, nil
}

// errAltered returns the error for a report that was changed after it was made.
func errAltered(format string, args ...any) error {
	return core.Errorf(core.CodeCorrupt, "the report is not as it was made: "+format, args...)
}

// checkSignature checks the signature of the page and its data.
func (v *verification) checkSignature(f *File, trust audit.Trust) error {
	keys := trust.Keys
	v.Trusted = len(keys) > 0
	if !v.Trusted {
		own, err := audit.Verifiers(v.Key)
		if err != nil {
			return errAltered("%v", err)
		}
		keys = own
	}
	signed, err := note.Open([]byte(f.Seal), note.VerifierList(keys...))
	var unknown *note.UnverifiedNoteError
	if errors.As(err, &unknown) {
		return core.Errorf(core.CodeDenied, "the report is not signed by a given key, but by %s", signerNames(unknown.Note)).
			WithHint("give -key the key of the node that made it")
	}
	if err != nil {
		return errAltered("its signature is wrong: %v", err)
	}
	v.SignedBy = signed.Sigs[0].Name
	if len(f.page) == 0 && v.isComputable() { // the JSON format has no page: create it again
		data, err := encode(v.Report)
		if err != nil {
			return err
		}
		f.page, err = printPage(v.Report, data)
		if err != nil {
			return err
		}
	}
	text, err := f.statement()
	if err != nil {
		return err
	}
	want, have := strings.Split(signed.Text, "\n"), strings.Split(text, "\n")
	switch {
	case len(want) != len(have) || want[0] != have[0]:
		return errAltered("something else was signed")
	case want[2] != have[2]:
		return errAltered("its data was changed after it was signed")
	case want[1] != have[1] && len(f.page) > 0:
		return errAltered("its text was changed after it was signed")
	}
	return nil
}

func signerNames(n *note.Note) string {
	names := make([]string, 0, len(n.UnverifiedSigs))
	for _, s := range n.UnverifiedSigs {
		names = append(names, s.Name)
	}
	return strings.Join(names, ", ")
}

// checkRecords checks the checkpoint, and the proof of every record.
func (v *verification) checkRecords() error {
	own, err := audit.Verifiers(v.Key)
	if err != nil {
		return errAltered("%v", err)
	}
	checkpoint, err := audit.OpenCheckpoint(v.Checkpoint, audit.Trust{Keys: own})
	if err != nil {
		return err
	}
	v.Head = checkpoint.Head
	last := uint64(0)
	for i := range v.Report.Records {
		r := &v.Report.Records[i]
		if r.Seq <= last {
			return errAltered("record %d comes after record %d", r.Seq, last)
		}
		last = r.Seq
		if err := audit.VerifyInclusion(v.Head, r.Seq, r.leaf(), r.Path); err != nil {
			return err
		}
		v.cited[r.Seq] = true
		if r.Leaf != nil {
			continue
		}
		record, err := audit.DecodeRecord(r.Seq, r.Raw)
		if err != nil {
			return err
		}
		v.records[r.Seq] = &record
	}
	v.Result.Records = len(v.Report.Records)
	return nil
}

// checkSigner checks that the key belongs to a node of the log, unless the caller has given the key.
func (v *verification) checkSigner() error {
	if rec := v.records[v.KeyRecord]; rec != nil {
		for i := range rec.Txn.Ops {
			var node core.Node
			if op := &rec.Txn.Ops[i]; op.Kind == core.KindNode && json.Unmarshal(op.Value, &node) == nil && node.Key == v.Key {
				return nil
			}
		}
		return errAltered("record %d does not name the key that has signed", v.KeyRecord)
	}
	if v.Trusted {
		return nil
	}
	return core.Errorf(core.CodeDenied,
		"the report is signed by %s, and no record in it says that this is a node of the cluster", v.SignedBy).
		WithHint("-key KEY says that you know the key")
}

// readLineage reads from which earlier logs this one was restored.
func (v *verification) readLineage() error {
	for _, seq := range v.Lineage {
		rec := v.records[seq]
		if rec == nil {
			return errAltered("it lacks record %d, a restore", seq)
		}
		for i := range rec.Txn.Ops {
			var l core.Lineage
			if op := &rec.Txn.Ops[i]; op.Kind == core.KindLineage && json.Unmarshal(op.Value, &l) == nil {
				v.lineage = append(v.lineage, l)
			}
		}
	}
	return nil
}

// compareKept checks that the log extends the checkpoints that an auditor has kept.
func (v *verification) compareKept(trust audit.Trust) error {
	heads := trust.Heads
	if trust.Published != nil {
		heads = append(slices.Clone(heads), trust.Published.Heads()...)
		for i := range v.Report.Records {
			r := &v.Report.Records[i]
			if err := trust.Published.CheckRecord(v.Head.Origin, r.Seq, r.leaf()); err != nil {
				return err
			}
		}
	}
	others := "" // origin of another log among the kept checkpoints
	for _, head := range heads {
		shared := v.Head.Size // size that this log shares with that of the checkpoint
		if head.Origin != v.Head.Origin {
			i := slices.IndexFunc(v.lineage, func(l core.Lineage) bool { return l.Previous.Origin == head.Origin })
			if i < 0 {
				others = head.Origin
				continue
			}
			shared = v.lineage[i].Previous.Size
		}
		switch i := slices.IndexFunc(v.Earlier, func(e Extension) bool { return e.Size == head.Size }); {
		case head.Size == v.Head.Size && head.Size <= shared:
			if head.Root != v.Head.Root {
				return core.Errorf(core.CodeCorrupt,
					"the log was rewritten: its first %d records have another root than in the kept checkpoint", head.Size)
			}
		case head.Size > shared && head.Origin != v.Head.Origin:
			v.Lost++
			continue
		case i < 0:
			v.Unproven = append(v.Unproven, head.Size)
			continue
		default:
			if err := audit.VerifyConsistency(head, v.Head, v.Earlier[i].Path); err != nil {
				return core.Errorf(core.CodeCorrupt,
					"the log was rewritten: it does not extend the kept checkpoint of %d records: %w", head.Size, err)
			}
		}
		v.Kept++
	}
	if others != "" && v.Kept+v.Lost+len(v.Unproven) == 0 {
		return core.Errorf(core.CodeInvalid, "the report is of the log %s, the kept checkpoint is of %s",
			v.Head.Origin, others)
	}
	return nil
}

// checkTables checks the tables against the records.
func (v *verification) checkTables() error {
	for i := range v.Topics {
		if t := &v.Topics[i]; t.Sampled() {
			v.Sampled = append(v.Sampled, t.ID)
		}
	}
	if !v.isComputable() {
		return nil
	}
	framework, known := FrameworkOf(v.Report.Framework)
	if !known || !reflect.DeepEqual(v.controlsOf(framework), v.Controls) ||
		!reflect.DeepEqual(framework.Silent, v.Silent) {
		return errAltered("its list of controls is another one")
	}
	described := v.topics()
	if len(v.Topics) != len(described) {
		return errAltered("it has %d tables, not %d", len(v.Topics), len(described))
	}
	for i := range v.Topics {
		if err := v.checkTable(&described[i], &v.Topics[i]); err != nil {
			return err
		}
	}
	return v.checkPeriod()
}

func (v *verification) checkTable(described *topic, t *Topic) error {
	if t.ID != described.id || t.Count < len(t.Rows) || t.Sampled() && len(t.Rows) != MaxRows {
		return errAltered("the table %q does not have the rows that it counts", t.ID)
	}
	counted := sample{topic: described, root: v.Head.Root, figures: make([]int, len(described.figures))}
	seen := map[string]bool{}
	for i := range t.Rows {
		row := &t.Rows[i]
		if seen[row.key()] {
			return errAltered("the table %q has a row twice", t.ID)
		}
		seen[row.key()] = true
		for _, seq := range row.Records {
			if !v.cited[seq] {
				return errAltered("it lacks record %d, which the table %q cites", seq, t.ID)
			}
		}
		if err := v.checkRow(t.ID, row); err != nil {
			return err
		}
		counted.add(*row)
	}
	have := counted.result()
	for i, f := range t.Figures {
		if i >= len(have.Figures) || f.Of != have.Figures[i].Of || f.Count < have.Figures[i].Count ||
			f.Count > have.Figures[i].Count && !t.Sampled() {
			return errAltered("the numbers above the table %q do not follow from its rows", t.ID)
		}
	}
	if len(t.Figures) != len(have.Figures) || !reflect.DeepEqual(have.Rows, t.Rows) && len(t.Rows) > 0 {
		return errAltered("the rows of the table %q are not in order", t.ID)
	}
	return nil
}

// key identifies a row in its table. The id of an event can repeat: a service that is deleted and applied again counts
// its rollouts from 1. All other ids end with "@" and the number of a record.
func (r *Row) key() string {
	if len(r.Records) == 1 && !strings.Contains(r.ID, "@") {
		return fmt.Sprintf("%s@%d", r.ID, r.Records[0])
	}
	return r.ID
}

// checkRow computes a row again from its records.
func (v *verification) checkRow(topic string, row *Row) error {
	c := newCollector(v.Report, v.Head.Root, "")
	for _, seq := range row.Records {
		rec := v.records[seq]
		if rec == nil {
			v.Unfounded++
			return nil
		}
		if err := c.add(rec); err != nil {
			return err
		}
	}
	for _, t := range c.result() {
		if t.ID == topic && slices.ContainsFunc(t.Rows, func(made Row) bool { return reflect.DeepEqual(made, *row) }) {
			v.Rows++
			return nil
		}
	}
	return errAltered("a row of the table %q does not follow from its records %s",
		topic, strings.Trim(fmt.Sprint(row.Records), "[]"))
}

// checkPeriod checks the first and the last record of the period, and those before and after it.
func (v *verification) checkPeriod() error {
	p := v.Period
	within := func(seq uint64) (inside, known bool) {
		rec := v.records[seq]
		if rec == nil {
			return false, false
		}
		at := rec.Txn.Meta.Time
		return !at.Before(v.Report.From) && at.Before(v.Report.To), true
	}
	if p.First == 0 {
		for seq := range v.records {
			if inside, _ := within(seq); inside {
				return errAltered("record %d is in the period, which should have none", seq)
			}
		}
		return nil
	}
	if p.Count != p.Last-p.First+1 || !v.cited[p.First] || !v.cited[p.Last] || p.First > 1 && !v.cited[p.First-1] ||
		p.Last < v.Head.Size && !v.cited[p.Last+1] {
		return errAltered("the number of records in the period does not follow from those at its ends")
	}
	for seq, want := range map[uint64]bool{p.First - 1: false, p.First: true, p.Last: true, p.Last + 1: false} {
		if inside, known := within(seq); known && inside != want {
			return errAltered("record %d is not on the side of the period's end that it should be on", seq)
		}
	}
	return nil
}

// recompute compares the tables with those of the whole log.
func (v *verification) recompute(trust audit.Trust, open func() (io.ReadCloser, error)) error {
	log, err := open()
	if err != nil {
		return err
	}
	_, err = audit.VerifyExport(log, audit.Trust{Keys: trust.Keys, Heads: []core.TreeHead{v.Head}})
	if err := errors.Join(err, log.Close()); err != nil {
		return fmt.Errorf("the log: %w", err)
	}
	log, err = open()
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // only read
	c := newCollector(v.Report, v.Head.Root, v.Key)
	for rec, err := range audit.ExportRecords(log) {
		if err == nil && rec.Seq > v.Head.Size {
			break
		}
		if err == nil {
			err = c.add(&rec)
		}
		if err != nil {
			return err
		}
	}
	if !slices.Equal(c.foundAliases, v.Aliases) {
		return core.Errorf(core.CodeCorrupt, "the log has other ids for %s than the report", v.Subject)
	}
	made := c.result()
	for i := range made {
		if !reflect.DeepEqual(made[i], v.Topics[i]) {
			return core.Errorf(core.CodeCorrupt,
				"the log gives another table %q than the report has: its signer has left something out, or added it", made[i].ID)
		}
	}
	if c.period != v.Period {
		return core.Errorf(core.CodeCorrupt, "the log has %d records in the period, the report says %d",
			c.period.Count, v.Period.Count)
	}
	return nil
}
