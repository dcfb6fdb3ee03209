// Package keep decides what a node does with whole data that is not a volume's current directory: a copy, the old side
// of a move, or a directory that the store does not know. It is the one place for I15.
//
// The store alone never justifies a deletion, except by an operator's removal: it can be right about the plan and wrong
// about the disks. So Decide also needs what the other nodes have just answered.
package keep

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

// Data is one directory on a node.
type Data struct {
	Node   string
	Number int   // of the volume when it had this data
	Copy   *Copy // nil: it was the volume itself
}

// Copy describes data that a node has received in a round.
type Copy struct {
	Taken      time.Time
	Generation uint64 // of the cluster; 0: unknown
	Identity   string // of the directory that it came from; empty: unknown
	Move       string // that has reserved it
}

// Volume is what the store says about the volume of some Data.
type Volume struct {
	Number, Removed int
	Handovers       []core.VolumeHandover
	Copies          int // declared, including the volume itself
}

// Presence is what is known about the current directory of a volume.
type Presence int

// The answers about a directory.
const (
	Unknown Presence = iota // its node has not answered (I16)
	Present
	Lost // its node lacks it, is down, or was removed
)

// Seen is what other nodes have just answered.
type Seen struct {
	Presence Presence
	Identity string      // of the current directory; empty: unknown
	Copies   []time.Time // the moments of the whole copies
}

// Action is the fate of Data. Of the actions for directories that belong together, the greatest counts.
type Action int

// The actions.
const (
	Delete   Action = iota
	Keep            // and ask again
	SetAside        // as a volume snapshot, until an operator removes it
)

// Verdict is an action, with its reason for SetAside.
type Verdict struct {
	Action Action
	Reason string
}

// Decide returns the fate of some data.
func Decide(d Data, v Volume, seen Seen) Verdict {
	if IsRemoved(d.Number, v) {
		return Verdict{Action: Delete}
	}

	passed, isContinued := Follow(d, v)
	switch h, _ := v.handover(d.Number); {
	case wasMovedFrom(d, v) && !h.Compared:
		return Verdict{SetAside, "the move has not compared it with its successor"}
	case !isContinued:
		return Verdict{SetAside, "the volume went on with other data"}
	case seen.Presence == Unknown:
		return Verdict{Action: Keep}
	case seen.Presence == Lost:
		return Verdict{SetAside, "the volume or its node was missing"}
	case differ(passed.Identity, seen.Identity):
		return Verdict{SetAside, "the directory of the volume was replaced"}
	}

	places := 1
	for _, taken := range seen.Copies {
		if !taken.Before(passed.Taken) {
			places++
		}
	}
	if places < v.Copies {
		return Verdict{Action: Keep}
	}
	return Verdict{Action: Delete}
}

// IsRemoved reports whether an operator has removed the data with a number. A move from a node below level 11 raises
// Removed, too, and that does not count.
func IsRemoved(number int, v Volume) bool {
	wasHandedOver := slices.ContainsFunc(v.Handovers, func(h core.VolumeHandover) bool { return h.Number == number })
	return number <= v.Removed && (v.Number == v.Removed || !wasHandedOver)
}

// Follow returns some data as a copy of the volume with its current number. It returns false unless all its writes
// were handed over to that number.
func Follow(d Data, v Volume) (Copy, bool) {
	passed, isKnown := asCopy(d, v)
	if !isKnown || d.Number > v.Number {
		return Copy{}, false
	}

	for number := d.Number; number < v.Number; number++ {
		h, there := v.handover(number)
		isChosen := h.Move == passed.Move
		dropsWrites := h.Failover && !isChosen && h.Taken.Before(passed.Taken)
		if !there || dropsWrites || differ(h.Generation, passed.Generation) {
			return Copy{}, false
		}
		passed = Copy{Taken: passed.Taken, Generation: h.Generation, Identity: h.Move}
	}
	return passed, true
}

// asCopy describes data by its moment. That of a former volume is known only if a move has taken it from this node,
// and has compared it (I17).
func asCopy(d Data, v Volume) (Copy, bool) {
	if d.Copy != nil {
		return *d.Copy, true
	}
	h, _ := v.handover(d.Number)
	return Copy{Taken: h.Taken}, wasMovedFrom(d, v) && h.Compared
}

// wasMovedFrom reports whether some data is the original of a planned move.
func wasMovedFrom(d Data, v Volume) bool {
	h, _ := v.handover(d.Number)
	return d.Copy == nil && h.From == d.Node && !h.Failover
}

func (v Volume) handover(number int) (core.VolumeHandover, bool) {
	for _, h := range v.Handovers {
		if h.Number == number {
			return h, true
		}
	}
	return core.VolumeHandover{}, false
}

// differ reports whether both values are known, and are not equal. Nodes below level 11 have recorded neither.
func differ[T comparable](a, b T) bool {
	var unknown T
	return a != unknown && b != unknown && a != b
}
