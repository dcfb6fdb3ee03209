package core

// BillView is the bill of materials of an artifact that services use. One that is not made yet has neither a document
// nor a failure.
type BillView struct {
	ID string `json:"id"` // "docker@sha256:…"
	Bill
	Services []string `json:"services,omitempty"` // whose revisions need the artifact, sorted
	Nodes    []string `json:"nodes,omitempty"`    // where instances of it run, sorted
}

// BillContent is a bill with everything that it lists.
type BillContent struct {
	BillView
	Contains []Package `json:"contains"` // sorted by type and name
}

// Package is a piece of software inside an artifact.
type Package struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	Type    string `json:"type,omitempty"` // "deb", "npm", "go-module"
	PURL    string `json:"purl,omitempty"`
}

// Document is a file that was uploaded, to be imported.
type Document struct {
	Digest Digest `json:"digest"`
	Size   int64  `json:"size"` // bytes
}

// AdvisoriesView has the sets of advisories, and their age.
type AdvisoriesView struct {
	Items    []AdvisorySource `json:"items"`
	Matching Matching         `json:"matching"`
	Bills    int              `json:"bills"`   // artifacts that services need
	Missing  int              `json:"missing"` // number of those whose content is unknown
}
