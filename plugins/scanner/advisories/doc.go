// Package advisories imports data about vulnerabilities from public databases, other scanners and vendors into a
// folder. Package match reads this folder.
//
// Rules about packages are stored in a database with grype's schema, written by grype's own code. So grype's matchers
// can read it like the published database. The file source.json beside it has the statements about artifacts, and the
// rules that could not be read.
package advisories
