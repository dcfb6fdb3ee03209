package report

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/audit"
)

// Format is the format number of reports.
const Format = 1

// Edition must be increased whenever the same records would result in another report: other rows, controls or texts.
// For a report of another edition, Verify checks only the signature, the checkpoint and the proofs of the records.
const Edition = 7

// editionWithoutDownloads has no table of downloads, and two other texts (describeTopic).
const editionWithoutDownloads = 6

// editionWithoutRetention has no rows for changes of the schedules of backups.
// Nothing else differs from editionWithoutDownloads.
const editionWithoutRetention = 5

// editionWithoutRejoins has one row for all members that had the same name, and no table of settings.
// Nothing else differs from editionWithoutRetention.
const editionWithoutRejoins = 4

// isComputable reports whether this version can compute the tables and the page of a report again.
func (r *Report) isComputable() bool {
	return r.Edition >= editionWithoutRejoins && r.Edition <= Edition
}

// Report has the tables of a report, and the records from which they were made.
type Report struct {
	Format    int       `json:"format"`
	Edition   int       `json:"edition"`
	Framework string    `json:"framework"`         // "soc2"
	Subject   string    `json:"subject,omitempty"` // the vulnerability of a report about one
	From      time.Time `json:"from"`
	To        time.Time `json:"to"`   // end of the period, exclusive
	Zone      string    `json:"zone"` // time zone of the page; the times here are in UTC
	Created   time.Time `json:"created"`
	By        string    `json:"by"`
	Node      string    `json:"node"`
	Version   string    `json:"version"` // of instard
	// Aliases are the other ids that the log has for Subject, sorted. An advisory may get its CVE long after it was found.
	Aliases []string `json:"aliases,omitempty"`
	// Checkpoint is a signed tree head of the log. All records are proven against it.
	Checkpoint string `json:"checkpoint"`
	// Key is the public key that has signed the report. KeyRecord is the record that assigns this key to a node; 0: none.
	Key       string `json:"key"`
	KeyRecord uint64 `json:"key_record,omitempty"`
	// Lineage are the records of restores, after which the log continues a snapshot of an earlier log.
	Lineage  []uint64  `json:"lineage,omitempty"`
	Period   Period    `json:"period"`
	Topics   []Topic   `json:"topics"`
	Controls []Control `json:"controls"`
	Silent   []Silence `json:"not_covered"`
	// Earlier proves that the log extends earlier checkpoints, which an auditor has kept.
	Earlier []Extension `json:"earlier,omitempty"`
	// Records are all cited records, sorted.
	Records []Record `json:"records"`
}

// Period has the first and the last record in the period of the report. First is 0 if there is none.
type Period struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	Count uint64 `json:"count"`
}

// Topic is one table of evidence.
type Topic struct {
	ID    string `json:"id"`
	Count int    `json:"count"` // number of all rows; Rows may have only a sample of them
	// Figures count the rows with certain values.
	Figures []Figure `json:"figures,omitempty"`
	Rows    []Row    `json:"rows"`
}

// Sampled reports whether Rows has only a sample.
func (t *Topic) Sampled() bool { return t.Count > len(t.Rows) }

// Figure is a number of rows, with a description.
type Figure struct {
	Of    string `json:"of"`
	Count int    `json:"count"`
}

// Row is a row of a table. It can be computed again from its records.
type Row struct {
	ID      string            `json:"id"`
	Records []uint64          `json:"records"`
	Values  map[string]string `json:"values"` // by column; times are in RFC 3339, UTC
}

// Record is a cited record, with the proof that it is in the log of the checkpoint.
type Record struct {
	Seq  uint64      `json:"seq"`
	Raw  []byte      `json:"raw,omitempty"`  // verbatim
	Leaf *core.Hash  `json:"leaf,omitempty"` // its hash, if Raw is left out
	Path []core.Hash `json:"path"`
}

func (r *Record) leaf() core.Hash {
	if r.Leaf != nil {
		return *r.Leaf
	}
	return audit.LeafHash(r.Raw)
}

// Extension proves that the log extends the earlier log of Size records.
type Extension struct {
	Size uint64      `json:"size"`
	Path []core.Hash `json:"path"`
}
