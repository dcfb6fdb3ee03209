package core

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The defaults for scheduled comparisons: their interval, and the bytes that a node reads for them in a second.
const (
	DefaultVerifyEvery = 7 * 24 * time.Hour
	DefaultVerifyRate  = 32 << 20
)

// VolumeComparison is the result of comparing the contents of volumes with their copy on a node (I17). Since level 12.
type VolumeComparison struct {
	Node      string    `json:"node"` // of the copy
	Ended     time.Time `json:"ended"`
	Requested bool      `json:"requested,omitempty"` // by an operator
	// Partial: it only reports differences, which a round, a move or an interrupted comparison has found.
	Partial bool `json:"partial,omitempty"`
	// Files and Bytes count the regular files that were equal.
	Files int64 `json:"files"`
	Bytes int64 `json:"bytes"`
	// Changing counts the entries that programs kept changing. They are neither verified nor different.
	Changing int `json:"changing,omitempty"`
	// Differences counts the entries that differed, and Examples describes the first ones.
	Differences int      `json:"differences,omitempty"`
	Examples    []string `json:"examples,omitempty"`
	// SetAside is the directory on Node with the copy's versions of those files; empty: the copy had none.
	SetAside string `json:"set_aside,omitempty"`
	// Failure says why not everything was compared or repaired.
	Failure string `json:"failure,omitempty"`
}

// maxExamples limits VolumeComparison.Examples.
const maxExamples = 5

// AddDifferences counts differences, and keeps the first examples.
func (c *VolumeComparison) AddDifferences(count int, examples ...string) {
	c.Differences += count
	c.Examples = slices.Concat(c.Examples, examples)
	c.Examples = c.Examples[:min(len(c.Examples), maxExamples)]
}

// IsComplete reports whether all was compared, and each difference was repaired. c may be nil.
func (c *VolumeComparison) IsComplete() bool { return c != nil && !c.Partial && c.Failure == "" }

// DifferenceText names the differences, and where the copy's files are.
func (c *VolumeComparison) DifferenceText() string {
	text := strings.Join(c.Examples, ", ")
	if c.Differences > len(c.Examples) {
		text += fmt.Sprintf(", and %d more", c.Differences-len(c.Examples))
	}
	if c.SetAside != "" {
		text += "; the copy's files are set aside on " + c.Node + " in " + c.SetAside
	}
	return text
}

// ReplicaVerification says when a copy was compared with its volumes. Since level 12.
type ReplicaVerification struct {
	// Verified is the end of the last complete comparison; zero: never.
	Verified time.Time `json:"verified,omitzero"`
	// Comparison is the last one, also if it has failed.
	Comparison *VolumeComparison `json:"comparison,omitempty"`
	// Requested is when an operator asked for a comparison that has not ended yet.
	Requested time.Time `json:"requested,omitzero"`
}

// VolumeVerification has the copies of a service with their comparisons.
type VolumeVerification struct {
	Copies   []VolumeReplicaView `json:"copies"`
	Differed *VolumeComparison   `json:"differed,omitempty"` // see Volume.Differed
}
