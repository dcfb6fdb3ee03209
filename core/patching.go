package core

import (
	"slices"
	"strings"
	"time"
)

// The kinds of objects about the content of artifacts and its vulnerabilities.
const (
	KindBill       Kind = "bill"            // Bill, by BillID
	KindAdvisories Kind = "advisory_source" // AdvisorySource, by name
	KindAssessment Kind = "assessment"      // Assessment, by BillID
	KindMatching   Kind = "matching"        // one object, MatchingObject
	KindTriage     Kind = "triage"          // Triage, by TriageID
	KindBlocked    Kind = "blocked"         // BlockedArtifact, by BillID
	KindDeadlines  Kind = "patch_deadlines" // PatchDeadlines, DeadlinesObject
)

// Bill is a software bill of materials: the packages in an artifact. There is one for each digest. The list of packages
// is not in the store: it is a document, which nodes keep as a file.
type Bill struct {
	Format   int    `json:"format"`
	Driver   string `json:"driver"` // the compute driver whose artifact it is
	Digest   Digest `json:"digest"` // of the artifact
	Source   string `json:"source"` // of the artifact, when the bill was made
	Packages int    `json:"packages"`
	// of the file with the scanner's content, compressed with gzip; empty: Failure has the reason
	Document Digest     `json:"document,omitempty"`
	Size     int64      `json:"size,omitempty"` // of the file, bytes
	Origin   BillOrigin `json:"origin,omitempty"`
	Made     time.Time  `json:"made"`
	By       string     `json:"by"`             // "instar-scanner 1.4.0", or the caller who imported it
	Node     string     `json:"node,omitempty"` // where it was made
	// Failure is the reason why the content is unknown. Failures counts the consecutive failures, and Again is the time
	// of the next attempt; zero: after a change, such as the installation of a scanner.
	Failure  string    `json:"failure,omitempty"`
	Failures int       `json:"failures,omitempty"`
	Again    time.Time `json:"again,omitzero"`
	// Complete means that the scanner has opened everything that may contain packages. Otherwise Unread says what it has
	// not. Older scanners set neither.
	Complete bool   `json:"complete,omitempty"`
	Unread   string `json:"unread,omitempty"`
}

// IsOutdated reports whether the bill is from a version of instar-scanner that passed over disks and archives in
// silence. Its packages count, but there may be more, so the artifact is scanned again.
func (b *Bill) IsOutdated() bool {
	isOwnScan := b.Document != "" && b.Origin == BillScanned && strings.HasPrefix(b.By, "instar-scanner ")
	return isOwnScan && b.Driver != MachineBills && !b.Complete && b.Unread == ""
}

// OutdatedBill is the Gap of an outdated bill.
const OutdatedBill = "its bill of materials is from an older instar-scanner, and waits for a scan by a current one"

// Gap returns why the artifact may have more packages than the bill lists; empty: no reason is known.
func (b *Bill) Gap() string {
	if b.IsOutdated() {
		return OutdatedBill
	}
	return b.Unread
}

// BillOrigin is the origin of a bill of materials.
type BillOrigin string

// The origins.
const (
	BillScanned  BillOrigin = "scanned"  // a scanner has read the artifact
	BillAttached BillOrigin = "attached" // it was attached to the artifact at its source
	BillImported BillOrigin = "imported" // a caller has imported it
)

// BillID is the id of a bill and of its assessment: "docker@sha256:…".
func BillID(driver string, digest Digest) string { return driver + "@" + string(digest) }

// AdvisorySource is a set of advisories with a name that the operator chose. The next import with the same name
// replaces it. Its records are not in the store: nodes keep them as a file.
type AdvisorySource struct {
	Format int    `json:"format"`
	Name   string `json:"name"`
	// Location is the URL of the set, which is read again every Interval; 0: it was read once. Empty: a caller has
	// imported the set.
	Location string    `json:"location,omitempty"`
	Interval Duration  `json:"interval,omitempty"`
	Checked  time.Time `json:"checked,omitzero"` // when Location last answered, even without a new version
	// identifies the version that was read: an ETag or a time of Location
	Validator string `json:"validator,omitempty"`
	Digest    Digest `json:"digest,omitempty"`   // of the file as it was imported; empty: Location was never read
	Size      int64  `json:"size"`               // bytes
	Contains  string `json:"contains,omitempty"` // "osv", "grype-db", …
	Records   int    `json:"records"`
	// records that cannot be converted to rules, so their vulnerabilities are unknown
	Unreadable int       `json:"unreadable,omitempty"`
	Built      time.Time `json:"built,omitzero"` // the newest change in its records
	Imported   time.Time `json:"imported"`
	By         string    `json:"by"`
	Failure    string    `json:"failure,omitempty"` // of the last attempt to read Location
}

// HasAdvisories reports whether the source lists vulnerabilities. Other sources list exploited vulnerabilities, or ones
// that do not affect an artifact: these can be old and still correct.
func (s *AdvisorySource) HasAdvisories() bool {
	return slices.ContainsFunc(strings.Split(s.Contains, "+"), func(format string) bool {
		return format != "kev" && !strings.HasSuffix(format, "vex")
	})
}

// AdvisorySeverity is the severity of a vulnerability in its advisory.
type AdvisorySeverity string

// The severities, the worst first.
const (
	AdvisoryCritical   AdvisorySeverity = "critical"
	AdvisoryHigh       AdvisorySeverity = "high"
	AdvisoryMedium     AdvisorySeverity = "medium"
	AdvisoryLow        AdvisorySeverity = "low"
	AdvisoryNegligible AdvisorySeverity = "negligible"
	AdvisoryUnknown    AdvisorySeverity = "unknown"
)

// Assessment has the vulnerabilities of one bill, from all advisories. It is written only when they change; Matching
// has the time of the newest comparison.
type Assessment struct {
	Format          int             `json:"format"`
	Driver          string          `json:"driver"`
	Digest          Digest          `json:"digest"`                    // of the artifact
	Bill            Digest          `json:"bill"`                      // the document that was compared
	At              time.Time       `json:"at"`                        // when it last changed
	Vulnerabilities []Vulnerability `json:"vulnerabilities,omitempty"` // sorted by severity, id and package
	// NotAffected has the vulnerabilities that a VEX statement among the advisories excludes.
	NotAffected []Exclusion `json:"not_affected,omitempty"`
	// Unknown has reasons why Vulnerabilities may be incomplete: no bill, no advisories for its distribution, unreadable
	// records. Empty: it is complete.
	Unknown []string `json:"unknown,omitempty"`
	// Sources has, for each type of package, the names of the sets with advisories for those packages of the artifact.
	// Empty: any set may have some. Since LevelOutcomes.
	Sources map[string][]string `json:"sources,omitempty"`
}

// MatchingObject is the id of the only Matching object.
const MatchingObject = "newest"

// Matching describes the newest comparison of all advisories with all bills. All assessments are as new as this
// comparison.
type Matching struct {
	Format int `json:"format"`
	// that were compared: the digest of each source, by its name
	Advisories map[string]Digest `json:"advisories,omitempty"`
	At         time.Time         `json:"at,omitzero"` // zero: never
	// Failure is the reason why newer advisories and bills are not compared.
	Failure string `json:"failure,omitempty"`
}

// Vulnerability is an advisory that applies to a package of an artifact.
type Vulnerability struct {
	ID       string           `json:"id"`                // "CVE-2021-44228", or the advisory's own id if it has no CVE
	Aliases  []string         `json:"aliases,omitempty"` // its other ids, sorted
	Package  string           `json:"package"`
	Version  string           `json:"version"`
	Type     string           `json:"type"`            // of the package: "deb", "npm", "go-module"
	Fixed    []string         `json:"fixed,omitempty"` // versions that fix it
	Severity AdvisorySeverity `json:"severity"`
	// Exploited: attackers are known to use it. ExploitedDue is the deadline for a fix in the catalogue that says so.
	Exploited    bool      `json:"exploited,omitempty"`
	ExploitedDue time.Time `json:"exploited_due,omitzero"`
	Since        time.Time `json:"since"` // when the cluster first found it in the artifact
	// Raised has the increases of its severity after Since, oldest first.
	Raised []Raise `json:"raised,omitempty"`
}

// Raise is an increase of a vulnerability's severity.
type Raise struct {
	At        time.Time        `json:"at"`
	Severity  AdvisorySeverity `json:"severity"`
	Exploited bool             `json:"exploited,omitempty"`
}

// Exclusion is a vulnerability that does not affect an artifact, although it has an affected version of a package.
type Exclusion struct {
	Vulnerability
	Justification string `json:"justification,omitempty"` // a word of OpenVEX: "vulnerable_code_not_in_execute_path"
	Statement     string `json:"statement,omitempty"`     // in words
	By            string `json:"by,omitempty"`            // the author of the VEX document
}

// TriageStatus is a decision about a vulnerability.
type TriageStatus string

// The decisions.
const (
	TriageNotAffected TriageStatus = "not_affected" // the vulnerable code cannot be reached
	TriageAccepted    TriageStatus = "accepted"     // it stays, until a time
)

// Triage is a decision about a vulnerability, for one service or for all.
type Triage struct {
	Format        int          `json:"format"`
	Vulnerability string       `json:"vulnerability"`     // an id or alias
	Service       string       `json:"service,omitempty"` // empty: all
	Package       string       `json:"package,omitempty"` // empty: all that have it
	Status        TriageStatus `json:"status"`
	Reason        string       `json:"reason"`
	Until         time.Time    `json:"until,omitzero"` // required for accepted
	By            string       `json:"by"`
	Since         time.Time    `json:"since"`
	// Patch is the id of the failed patch because of which the vulnerability stays; empty: a user made the decision.
	Patch string `json:"patch,omitempty"`
}

// TriageID is the id of a decision: "CVE-2021-44228/web/log4j-core".
func TriageID(vulnerability, service, pkg string) string {
	return vulnerability + "/" + service + "/" + pkg
}

// BlockedArtifact is a vulnerable artifact that a patch has replaced. Changes that make a service run it again are
// refused, unless there is an exception from the policy PolicyPatched.
type BlockedArtifact struct {
	Format          int       `json:"format"`
	Driver          string    `json:"driver"`
	Digest          Digest    `json:"digest"`
	Source          string    `json:"source,omitempty"` // as it was declared
	Vulnerabilities []string  `json:"vulnerabilities"`  // the ids that it was replaced for, sorted
	Since           time.Time `json:"since"`
	By              string    `json:"by"`
}

// PolicyPatched is the name of the policy that refuses blocked artifacts. It is always in force.
const PolicyPatched = "patched-away"

// DeadlinesObject is the id of the only PatchDeadlines object. Without it DefaultDeadlines are in force.
const DeadlinesObject = "deadlines"

// PatchDeadlines are the times within which vulnerabilities must be fixed after they were found. 0: no deadline.
type PatchDeadlines struct {
	Format    int      `json:"format"`
	Exploited Duration `json:"exploited"` // of any severity
	Critical  Duration `json:"critical"`
	High      Duration `json:"high"`
	Medium    Duration `json:"medium"`
	Low       Duration `json:"low"`
	Unknown   Duration `json:"unknown"` // of unknown severity
}

// DefaultDeadlines returns the deadlines of a cluster for which no others are declared.
func DefaultDeadlines() PatchDeadlines {
	const day = Duration(24 * time.Hour)
	return PatchDeadlines{
		Format: Format, Exploited: 7 * day, Critical: 14 * day, High: 30 * day, Medium: 90 * day, Low: 180 * day,
		Unknown: 90 * day,
	}
}
