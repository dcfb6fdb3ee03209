// Package scan has the JSON types that instar and a scanner exchange. Use it to write a scanner.
//
// A scanner is a program that lists the packages in artifacts, and finds their vulnerabilities. instar starts it for
// each task, with limits on time and memory. It has three commands:
//
//	SCANNER bill KIND:PATH                             writes a Bill
//	SCANNER advisories -into DIR FILE                  reads FILE into the new folder DIR, writes Advisories
//	SCANNER match -advisories DIR [-advisories DIR …]  reads Subjects, writes Findings for each, in the same order
//
// It writes JSON to standard output. If it fails, it writes one sentence to standard error and exits with status 1. It
// must not use the network, and may write only to the given directories. instar copies them between nodes and removes
// them.
package scan

import (
	"encoding/json"
	"time"
)

// Kind is the format of an artifact, for the command bill.
type Kind string

// The kinds.
const (
	KindDirectory     Kind = "dir"
	KindFile          Kind = "file"           // a program, or an archive of one
	KindDockerArchive Kind = "docker-archive" // as `docker save` writes it
	KindOCIArchive    Kind = "oci-archive"
	KindBill          Kind = "sbom" // a bill of materials that another program wrote: CycloneDX, SPDX or syft's JSON
	// KindMachine is a directory with the databases of a machine's package managers and its os-release, at their usual
	// paths, and with KernelFile. Only the running kernel counts.
	KindMachine Kind = "machine"
)

// KernelFile has the release of the machine's running kernel (uname -r) and, if known, the version of its package:
// "6.1.0-31-amd64 6.1.128-1".
const KernelFile = "running-kernel"

// Bill is the bill of materials of an artifact.
type Bill struct {
	Scanner  string `json:"scanner"` // its name and version: "instar-scanner 1.4.0"
	Packages int    `json:"packages"`
	// Complete means that the scanner has opened everything that may contain packages. Otherwise Unread says what it has
	// not. A scanner that does not look for such files sets neither.
	Complete bool   `json:"complete,omitempty"`
	Unread   string `json:"unread,omitempty"`
	// Content has all that match needs. It is an object with a list "packages", whose elements have the members of
	// Package. Only the scanner reads the rest. A newer version of the scanner must read the content of an older one.
	Content json.RawMessage `json:"content"`
}

// Package has the members that instar reads of the packages in the content of a Bill.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	Type    string `json:"type,omitempty"` // "deb", "npm", "go-module"
	PURL    string `json:"purl,omitempty"`
}

// Advisories summarises the advisories of a file.
type Advisories struct {
	Format     string    `json:"format"` // "osv", "grype-db", …
	Records    int       `json:"records"`
	Unreadable int       `json:"unreadable,omitempty"` // records that the scanner could not interpret
	Examples   []string  `json:"examples,omitempty"`   // why the first few of them are unreadable
	Built      time.Time `json:"built,omitzero"`       // time of the latest change in the records
}

// Subject is an artifact whose vulnerabilities are wanted.
type Subject struct {
	// ID ends with the digest of the artifact: "docker@sha256:…". Reports of other scanners and VEX statements name
	// artifacts by it.
	ID      string          `json:"id"`
	Content json.RawMessage `json:"content"` // of its Bill
}

// Findings has the vulnerabilities of a Subject.
type Findings struct {
	ID              string          `json:"id"` // of the Subject
	Vulnerabilities []Vulnerability `json:"vulnerabilities,omitempty"`
	// NotAffected has the vulnerabilities that a VEX statement has excluded.
	NotAffected []Exclusion `json:"not_affected,omitempty"`
	// Unknown says why there may be more vulnerabilities, such as "no advisories for debian 12". It is empty if all
	// packages were checked.
	Unknown []string `json:"unknown,omitempty"`
}

// Severity is the severity of a vulnerability in its advisory.
type Severity string

// The severities, the worst first.
const (
	SeverityCritical   Severity = "critical"
	SeverityHigh       Severity = "high"
	SeverityMedium     Severity = "medium"
	SeverityLow        Severity = "low"
	SeverityNegligible Severity = "negligible"
	SeverityUnknown    Severity = "unknown"
)

// Vulnerability is an advisory that applies to a package of an artifact.
type Vulnerability struct {
	ID       string   `json:"id"`                // "CVE-2021-44228", or the advisory's own id if it has no CVE
	Aliases  []string `json:"aliases,omitempty"` // its other ids, sorted
	Package  string   `json:"package"`
	Version  string   `json:"version"`
	Type     string   `json:"type"`            // of the package: "deb", "npm", "go-module"
	Fixed    []string `json:"fixed,omitempty"` // versions without it
	Severity Severity `json:"severity"`
	// Exploited is true if attacks with it are known. ExploitedDue is the deadline for a fix in the catalogue of
	// exploited vulnerabilities.
	Exploited    bool      `json:"exploited,omitempty"`
	ExploitedDue time.Time `json:"exploited_due,omitzero"`
}

// Exclusion is a vulnerability that does not affect an artifact although it has an affected version of the package.
type Exclusion struct {
	Vulnerability
	Justification string `json:"justification,omitempty"` // of OpenVEX, such as "vulnerable_code_not_in_execute_path"
	Statement     string `json:"statement,omitempty"`     // the explanation
	By            string `json:"by,omitempty"`            // the author of the VEX document
}
