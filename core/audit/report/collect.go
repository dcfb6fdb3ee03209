package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// collector reads all records in their order and creates the rows of all tables. For each existing object it keeps one
// row at most.
type collector struct {
	edition      int
	from, to     time.Time
	key          string   // public key of the signer
	subject      string   // the vulnerability of a report about one; else empty
	aliases      []string // the other ids of subject
	foundAliases []string // those that the records so far have, sorted
	topics       []topic
	samples      map[string]*sample
	lasting      map[string]*periodRow // by topic and id
	over         map[string]bool       // rollouts that have ended
	retention    map[string]string     // see rulesOf
	exposed      exposure
	err          error

	period    Period
	before    uint64 // the last record before the period
	after     uint64 // the first record after it
	lineage   []uint64
	keyRecord uint64
	reached   time.Time // of the last record before the end of the period
	misdated  time.Time // of the last record that is in the period by its clock, and after it by its time
}

// periodRow is the row of something that exists for a time, such as a token. The row cites the record that created it,
// the newest one that changed it, and the one that ended it.
type periodRow struct {
	topic       string
	row         Row
	since, till time.Time
	changed     uint64
}

func newCollector(r *Report, root core.Hash, key string) *collector {
	c := &collector{
		edition: r.Edition,
		from:    r.From, to: r.To, key: key, subject: r.Subject, aliases: r.Aliases, topics: r.topics(),
		samples: map[string]*sample{}, lasting: map[string]*periodRow{}, over: map[string]bool{}, exposed: newExposure(),
	}
	for i := range c.topics {
		c.samples[c.topics[i].id] = &sample{topic: &c.topics[i], root: root, figures: make([]int, len(c.topics[i].figures))}
	}
	return c
}

// entry is one write of a record.
type entry struct {
	rec *core.Record
	op  *core.Op
	c   *collector
}

// readers create the rows for objects of a kind.
var readers = map[core.Kind]func(entry){
	core.KindRollout: entry.addRollout, core.KindDecision: entry.addScaling,
	core.KindPolicy: entry.addPolicy, core.KindRefusal: entry.addRefusal, core.KindException: entry.addException,
	core.KindViolation: entry.addViolation,
	core.KindToken:     entry.addToken, core.KindMember: entry.addMember,
	core.KindService: entry.readService, core.KindRevision: entry.readRevision,
	core.KindAssessment: entry.readAssessment, core.KindInstance: entry.readInstance,
	core.KindInstanceStatus: entry.readInstanceStatus, core.KindAdvisories: entry.addAdvisories,
	core.KindTriage: entry.addTriage, core.KindMachine: entry.readMachine, core.KindPatch: entry.addDerived,
	core.KindSchedule: entry.addSnapshots, core.KindDrill: entry.addDrill, core.KindLineage: entry.addRestore,
	core.KindRecovery: entry.addRecovery, core.KindBackupJob: entry.addBackupJob,
	core.KindNodeSettings: entry.addSettings, core.KindBackupRepository: entry.addRetention,
	core.KindDownload: entry.addDownload,
}

// add reads the next record.
func (c *collector) add(rec *core.Record) error {
	at := rec.Txn.Meta.Time
	switch {
	case at.Before(c.from):
		c.before = rec.Seq
	case at.Before(c.to):
		if c.period.First == 0 {
			c.period.First = rec.Seq
		}
		c.period.Last = rec.Seq
		c.period.Count++
		c.addChange(rec)
	case c.after == 0:
		c.after = rec.Seq
	}
	c.noteMisdated(rec.Txn.Meta)

	for i := range rec.Txn.Ops {
		op := &rec.Txn.Ops[i]
		c.findReferences(rec, op)
		if op.Delete && op.IfSeq == 0 { // this is only a condition
			continue
		}
		if read := readers[op.Kind]; read != nil && at.Before(c.to) {
			read(entry{rec, op, c})
		}
	}
	return c.err
}

// noteMisdated finds the records that a clock that was ahead has pushed beyond the end of the period. A clock that is
// before the records of the period is wrong itself.
func (c *collector) noteMisdated(m core.Meta) {
	isInPeriod := !m.When().Before(c.from) && m.When().Before(c.to)
	if m.Time.Before(c.to) {
		c.reached = m.Time
	} else if isInPeriod && !m.When().Before(c.reached) {
		c.misdated = m.Time
	}
}

// findReferences keeps records that every report cites: restores, and the one with the key of the signer.
func (c *collector) findReferences(rec *core.Record, op *core.Op) {
	switch {
	case op.Delete:
	case op.Kind == core.KindLineage:
		c.lineage = append(c.lineage, rec.Seq)
	case op.Kind == core.KindNode && c.keyRecord == 0 && c.key != "":
		var node core.Node
		if json.Unmarshal(op.Value, &node) == nil && node.Key == c.key {
			c.keyRecord = rec.Seq
		}
	}
}

// read decodes the object of a write, and returns false if it was deleted.
func read[T any](e entry) (value T, written bool) {
	if e.op.Delete {
		return value, false
	}
	if err := json.Unmarshal(e.op.Value, &value); err != nil && e.c.err == nil {
		e.c.err = core.Errorf(core.CodeCorrupt, "record %d: %s %q cannot be read: %w", e.rec.Seq, e.op.Kind, e.op.ID, err)
	}
	return value, true
}

// addEvent adds a row for something that happened at one time, if that is in the period.
func (e entry) addEvent(topic, id string, values map[string]string) {
	at := e.rec.Txn.Meta.Time
	if at.Before(e.c.from) || e.c.samples[topic] == nil {
		return
	}
	if _, given := values["at"]; !given {
		values["at"] = stamp(e.rec.Txn.Meta.When())
	}
	e.c.samples[topic].add(Row{ID: id, Records: []uint64{e.rec.Seq}, Values: trim(values)})
}

// updateRow creates or changes the row of something that exists since a time. till is its end, if that is known
// already.
func (e entry) updateRow(topic, id string, since, till time.Time, values map[string]string) {
	key := topic + "\x00" + id
	l := e.c.lasting[key]
	if l == nil {
		// The sequence number distinguishes it from earlier ones with the same id.
		l = &periodRow{
			topic: topic, since: since, row: Row{ID: fmt.Sprintf("%s@%d", id, e.rec.Seq), Records: []uint64{e.rec.Seq}},
		}
		e.c.lasting[key] = l
	}
	l.till, l.row.Values, l.changed = till, values, e.rec.Seq
	values["since"] = stamp(l.since)
}

// endRow ends the row of something that was deleted. values are added to the row.
func (e entry) endRow(topic, id string, values map[string]string) {
	key := topic + "\x00" + id
	l := e.c.lasting[key]
	if l == nil {
		return
	}
	delete(e.c.lasting, key)
	for name, value := range values {
		l.row.Values[name] = value
	}
	if now := e.rec.Txn.Meta.Time; l.till.IsZero() || now.Before(l.till) {
		l.till = now
	}
	e.c.addPeriodRow(l, e.rec.Seq)
}

// addPeriodRow adds a row to its table, if it overlaps the period of the report.
func (c *collector) addPeriodRow(l *periodRow, end uint64) {
	if c.samples[l.topic] == nil || !l.since.Before(c.to) || !l.till.IsZero() && l.till.Before(c.from) {
		return
	}
	l.row.Records = append(l.row.Records, l.changed)
	if end > 0 {
		l.row.Records = append(l.row.Records, end)
	}
	l.row.Records = slices.Compact(l.row.Records)
	if (l.topic == "tokens" || l.topic == "exceptions" || l.topic == "triage") && l.row.Values["ended"] == "" &&
		!l.till.IsZero() && l.till.Before(c.to) {
		l.row.Values["ended"], l.row.Values["ended_by"] = stamp(l.till), "its time was over"
	}
	l.row.Values = trim(l.row.Values)
	c.samples[l.topic].add(l.row)
}

// result returns the tables after the last record.
func (c *collector) result() []Topic {
	for _, l := range c.lasting {
		c.addPeriodRow(l, 0)
	}
	clear(c.lasting)
	c.finishExposure()
	out := make([]Topic, 0, len(c.topics))
	for i := range c.topics {
		out = append(out, c.samples[c.topics[i].id].result())
	}
	return out
}

// maxText is the maximum length of a value in bytes. The record has the whole text.
const maxText = 600

// trim removes empty values, and shortens long ones.
func trim(values map[string]string) map[string]string {
	for name, value := range values {
		switch {
		case value == "":
			delete(values, name)
		case len(value) > maxText:
			values[name] = strings.ToValidUTF8(value[:maxText], "") + "…"
		}
	}
	return values
}

// mostNames is how many names a sentence of a report lists.
const mostNames = 12
