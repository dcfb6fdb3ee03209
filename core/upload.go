package core

import (
	"strings"
	"unicode"
)

// MaxPieceBytes is the maximum size of a piece of an upload.
const MaxPieceBytes = 8 << 20

// UploadRoot begins the source of an uploaded artifact. No node has this directory, so nodes get the artifact from each
// other.
const UploadRoot = "/uploaded"

// Upload is a file that a client has sent to the leader in pieces.
type Upload struct {
	Name string `json:"name"` // of the file, without a directory
	// List is the digest of a piece that has the digests of the file's pieces, one on each line.
	List      Digest `json:"list"`
	Signature []byte `json:"signature,omitempty"` // the content of NAME.sig
	Bundle    []byte `json:"bundle,omitempty"`    // the content of NAME.sigstore.json
}

// Check validates the name.
func (u *Upload) Check() error {
	const maxName = 200
	if strings.Trim(u.Name, ".") == "" || len(u.Name) > maxName || strings.Contains(u.Name, "/") ||
		strings.ContainsFunc(u.Name, unicode.IsControl) {
		return Errorf(CodeInvalid, "%q is not a valid name of an upload (example: web.tar.gz)", u.Name)
	}
	return nil
}

// Source returns the source that a revision of a service has for the upload.
func (u *Upload) Source(service string) string { return UploadRoot + "/" + service + "/" + u.Name }

// IsUploaded reports whether the source is that of an upload.
func (a Artifact) IsUploaded() bool { return strings.HasPrefix(a.Source, UploadRoot+"/") }

// TakesUploads reports whether the driver is a bundled one that takes uploads. Driver.Can answers for every driver.
func (c Compute) TakesUploads() bool { return IsImplied(DriverCompute, c.Driver, CapUploads) }

// Pieces names pieces of an upload by the digests of their content.
type Pieces struct {
	Digests []Digest `json:"digests"`
}

// ArtifactObject returns the Object of an error that says that the artifact of a service cannot be pinned.
func ArtifactObject(service string) string { return "artifact/" + service }
