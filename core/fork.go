package core

import "time"

// Fork is the part of a node's log that its cluster does not have. It arises when voters forget what they have
// acknowledged, for example with an old disk, and continue without that node. Since level 15.
type Fork struct {
	Found  time.Time `json:"found"`
	Common uint64    `json:"common"` // the last record that both logs have
	Size   uint64    `json:"size"`   // the number of records in the node's log
	// Lost are the later records that people have made, revocations first. Omitted counts those that did not fit.
	Lost    []LostRecord `json:"lost,omitempty"`
	Omitted int          `json:"omitted,omitempty"`
}

// LostRecord describes a record that only a forked node has.
type LostRecord struct {
	Seq       uint64    `json:"seq"`
	Time      time.Time `json:"time"`
	Principal string    `json:"principal,omitempty"` // only on the node itself
	Verb      string    `json:"verb"`
	// Object is the first object that the record has changed, as KIND/ID. For a token, it is the principal.
	Object string `json:"object,omitempty"`
	// Revocation: the record has taken away a right or a credential, which is valid again without it.
	Revocation bool `json:"revocation,omitempty"`
}
