package core

import "time"

// KindSignatures is Signatures, by BillID.
const KindSignatures Kind = "signatures"

// Signatures are the signatures that were attached to an artifact at its source at the last search. All are stored,
// because policies decide whose signatures count, also later ones.
type Signatures struct {
	Format int         `json:"format"`
	Driver string      `json:"driver"` // the compute driver whose artifact it is
	Digest Digest      `json:"digest"` // of the artifact
	Source string      `json:"source"` // the source of the artifact where they were searched
	Found  []Signature `json:"found,omitempty"`
	At     time.Time   `json:"at"` // time of the search with this result
	// Failure is the reason why the last search failed. Found is then the earlier result.
	Failure string `json:"failure,omitempty"`
}

// Signature is a signature as its maker has left it.
type Signature struct {
	// Payload is the statement that is signed, and names the artifact's digest. Empty: the artifact's source itself is
	// signed.
	Payload []byte `json:"payload,omitempty"`
	// Type is the media type of Payload if it is signed as a DSSE envelope, which covers the type.
	Type  string `json:"type,omitempty"`
	Value []byte `json:"value"`
	// Origin is the digest of the file or manifest from which the driver has unpacked the artifact, if that is signed.
	Origin Digest `json:"origin,omitempty"`
}
