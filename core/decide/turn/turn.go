// Package turn decides when a member of an ensemble may stop. DESIGN.md explains the rules.
package turn

import (
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
)

const (
	// lapse is the time for which a member that is no longer ready still needs a turn. An election makes all members
	// unready for a moment.
	lapse = time.Minute
	// answersLast is the time for which the answers to a roll call count, besides the time that the probes may take.
	answersLast = 10 * time.Second
	// freezePatience is the time for which a live snapshot waits for members that are not ready. An ensemble that has
	// lost a member needs its backups most.
	freezePatience = time.Minute
)

// Member is the state of one member.
type Member struct {
	Service, Node  string
	Ready, Primary bool
	NotReady       string    // why Ready is false
	Hint           string    // what an operator can do about that; empty: nothing is known
	ReadyUntil     time.Time // when its instance was last ready; zero: never, or it has none

	Stopped bool      // it is scaled to 0
	Away    bool      // its node does not answer
	Lost    bool      // its node is down, or has left the cluster
	Drained time.Time // since when a drain needs it to stop in place; zero: none does

	Rollout  *core.Rollout // in progress; nil: none
	Replaces bool          // its instance must be replaced, without a rollout
	Snapshot time.Time     // since when a live snapshot waits for its turn; zero: none does
	Frozen   bool          // a live snapshot has its turn

	// Probed: it runs a revision with an ensemble block, so its node answers roll calls.
	Probed           bool
	Called, Answered time.Time
}

// IsGivenUp reports whether an operator has decided that the others go on without the member.
func (m *Member) IsGivenUp() bool { return m.Stopped && m.Lost }

// Awaited says that something waits until the member is ready.
func (m *Member) Awaited() string {
	text := fmt.Sprintf("%s is not ready: %s", m.Service, m.NotReady)
	if m.Hint != "" {
		text += " (" + m.Hint + ")"
	}
	return text
}

// hasTurn reports whether a rollout has stopped the member, and has not ended yet.
func (m *Member) hasTurn() bool {
	return m.Rollout != nil && m.Rollout.Phase > core.RolloutProvisioning
}

// Ensemble is an ensemble as one of its members sees it.
type Ensemble struct {
	Self      Member
	Others    []Member
	ProbeTime time.Duration // the most that all probes of a member take
	Asked     time.Time     // when Self was last asked to stop; an earlier roll call was for another stop
}

// Verdict is the answer of the gate. The zero Verdict lets the member stop.
type Verdict struct {
	Waits    string // why it must not stop now
	RollCall bool   // all members must be asked to repeat their probes
}

// Spared decides whether the ensemble can spare Self now.
func (e *Ensemble) Spared(now time.Time) Verdict {
	others := e.needed()
	switch {
	case len(others) == 0, e.Self.Away && e.Self.Stopped:
		return Verdict{}
	case e.Self.Away:
		return Verdict{Waits: e.Self.Awaited()} // it may be ready, and would get the order at any later time
	case !e.Self.Ready && e.Self.hasTurn():
		return Verdict{}
	case !e.Self.Ready && now.Sub(e.Self.ReadyUntil).Abs() >= lapse:
		return Verdict{Waits: e.awaitedRelease(others)}
	}

	for i := range others {
		if !others[i].Ready {
			return Verdict{Waits: others[i].Awaited()}
		}
	}
	for i := range others {
		if why := e.whyAfter(&others[i]); why != "" {
			return Verdict{Waits: why}
		}
	}
	return e.callRoll(append(others, e.Self), now)
}

// needed returns the other members that count.
func (e *Ensemble) needed() []Member {
	return slices.DeleteFunc(slices.Clone(e.Others), func(m Member) bool {
		return m.IsGivenUp() || m.Stopped && e.Self.Stopped
	})
}

// awaitedRelease names the rollout for which even a member that is not ready waits, so that a bad release reaches only
// one. If no member was ready before that rollout, it may need the others to succeed.
func (e *Ensemble) awaitedRelease(others []Member) string {
	isAlive := slices.ContainsFunc(others, func(m Member) bool { return m.Ready })
	for _, m := range others {
		isTried := m.hasTurn() && m.Rollout.Phase != core.RolloutRollingBack
		if isTried && (isAlive || e.Self.ReadyUntil.After(m.Rollout.Started)) {
			return "rollout " + m.Rollout.ID() + " has not ended"
		}
	}
	return ""
}

// whyAfter says why a member that is ready goes before Self; empty: it does not.
func (e *Ensemble) whyAfter(other *Member) string {
	mustStop := other.Rollout != nil || other.Replaces
	switch {
	case other.Frozen:
		return "a volume snapshot of " + other.Service + " is being taken"
	case e.Self.hasTurn():
	case other.hasTurn():
		return "rollout " + other.Rollout.ID() + " has not ended"
	case !e.Self.Drained.IsZero(): // all ensembles must choose the same node, or neither drain would end
		if !other.Drained.IsZero() && other.Drained.Before(e.Self.Drained) {
			return "node " + other.Node + " was drained first, and has " + other.Service
		}
	case e.Self.Primary && !other.Primary && mustStop:
		return "it is the primary, so " + other.Service + " goes first"
	}
	return ""
}

// callRoll requires a recent result of all probes. A stored one may be from a machine that has just lost its power.
func (e *Ensemble) callRoll(members []Member, now time.Time) Verdict {
	members = slices.DeleteFunc(members, func(m Member) bool { return !m.Probed })
	for _, m := range members {
		if !m.Answered.Equal(m.Called) {
			return Verdict{Waits: fmt.Sprintf("node %s has not confirmed that %s is ready", m.Node, m.Service)}
		}
	}

	for _, m := range members {
		isForOther := m.Called.Before(e.Asked) && !e.Asked.After(now)
		if isForOther || now.Sub(m.Called).Abs() > answersLast+e.ProbeTime {
			return Verdict{Waits: "the members must confirm that they are ready", RollCall: true}
		}
	}
	return Verdict{}
}

// FreezeWaits says why the live snapshot of Self must wait; empty: it has its turn.
func (e *Ensemble) FreezeWaits(now time.Time) string {
	isPatient := now.Sub(e.Self.Snapshot).Abs() < freezePatience
	for _, m := range e.needed() {
		isReleased := m.Rollout != nil && m.Rollout.Phase == core.RolloutVerifying && !m.Away
		switch {
		case m.Frozen:
			return "a volume snapshot of " + m.Service + " is being taken"
		case e.Self.Ready && !m.Ready && (isPatient || isReleased):
			return m.Awaited()
		case e.Self.Primary && !m.Primary && !m.Snapshot.IsZero():
			return "it is the primary, so " + m.Service + " goes first"
		}
	}
	return ""
}

// Unsettled names a member that keeps the rollout of Self from succeeding: Self is not ready, or another one has
// ceased to be since a time, on a node that answers. Empty: there is none.
func (e *Ensemble) Unsettled(since time.Time) string {
	if !e.Self.Ready {
		return e.Self.Awaited()
	}

	for _, m := range e.needed() {
		if !m.Ready && !m.Away && m.ReadyUntil.After(since) {
			return m.Awaited()
		}
	}
	return ""
}
