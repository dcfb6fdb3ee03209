package core

import (
	"slices"
	"strings"
	"time"
)

// VolumeRevert says that a volume has older data than some of its copies, as after its machine was reverted to a
// snapshot of its hypervisor. Its services are held until an operator chooses a side. Since level 14.
type VolumeRevert struct {
	Found time.Time   `json:"found"`
	Newer []NewerCopy `json:"newer"`
}

// NewerCopy is a copy with writes that its volume may lack.
type NewerCopy struct {
	Node  string    `json:"node"`
	Taken time.Time `json:"taken"` // the moment of its data
}

// IsNewerOn reports whether the copy on a node is one of the newer ones.
func (r *VolumeRevert) IsNewerOn(node string) bool {
	return slices.ContainsFunc(r.Newer, func(c NewerCopy) bool { return c.Node == node })
}

// Text names the newer copies: "the copy on n2 (2027-01-02 15:04:05 UTC)".
func (r *VolumeRevert) Text() string {
	var copies []string
	for _, c := range r.Newer {
		copies = append(copies, "the copy on "+c.Node+" ("+c.Taken.UTC().Format("2006-01-02 15:04:05 MST")+")")
	}
	return strings.Join(copies, " and ")
}
