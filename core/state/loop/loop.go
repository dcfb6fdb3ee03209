// Package loop runs the loops of the leader. A Loop declares what it watches and writes. The Runner does everything
// that loops have in common: leadership, waiting, back-off, the freeze after a restore, and metrics.
//
// Loops do not call each other. Each one reads the state, writes its decisions, and reads there what the others have
// written. core/state/DESIGN.md explains the runner, and lists all loops.
package loop

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Principal is the name of the leader's loops in the log.
const Principal = "controller"

// Loop declares a loop of the leader. Only Name and Start are required: such a loop watches nothing, may write nothing,
// and stops during a recovery.
type Loop struct {
	// Name identifies the loop in the daemon's log and in metrics.
	Name string
	// Watches are the kinds whose changes cause a round. A Reconciler that is a Filter narrows them.
	Watches []core.Kind
	// Writes are the kinds that the loop writes or deletes, also through commands and in jobs.
	Writes []core.Kind
	// DuringRecovery lets the loop run while a restored cluster waits for the approval of its recovery.
	DuringRecovery bool
	// ActsOutside says that the loop writes or sends to a place outside of the cluster. It does not run while
	// state.IsIsolated.
	ActsOutside bool

	// Every is the longest time between two rounds that check everything; 0: no limit.
	Every time.Duration
	// Pause is the shortest time between two rounds.
	Pause time.Duration
	// Delay is the time between the cause of a round and the round, so that one round handles a series of changes.
	Delay time.Duration
	// Retry is the back-off after a failed round.
	Retry retry.Backoff
	// RetryOnChange lets a watched change shorten the back-off, but not below Retry.First. It suits a loop whose
	// changes are rare, and may mend the failure.
	RetryOnChange bool

	// Start is called at the beginning of each term. So what the Reconciler keeps in memory ends with the term.
	Start func(*Term) Reconciler
}

// Reconciler does the work of a loop during one term.
type Reconciler interface {
	// Round compares the state with what it should be, and writes the difference. It returns the time until it wants the
	// next round; 0: only after a change, or after Loop.Every. Rounds never overlap.
	Round(ctx context.Context, due Due) (next time.Duration, err error)
}

// Filter is a Reconciler that needs a round only for some changes of the kinds that it watches.
type Filter interface {
	// Concerns reports whether a change needs a round. It is never called during a round.
	Concerns(view *state.View, change state.Change) bool
}

// RoundFunc is a Reconciler without memory.
type RoundFunc func(ctx context.Context, due Due) (time.Duration, error)

// Round calls f.
func (f RoundFunc) Round(ctx context.Context, due Due) (time.Duration, error) { return f(ctx, due) }

// Due says what a round must check. A loop that checks everything in each round ignores it.
type Due struct {
	// All is set in the first round, after a failed one, after Term.Wake, and when the time for a round has come.
	All bool
	// Changes are those since the previous round that concern the loop.
	Changes []state.Change
}

// Until returns the result of a round that wants the next one at a time, which may have passed. The zero time gives 0.
func Until(at, now time.Time) time.Duration {
	switch {
	case at.IsZero():
		return 0
	case at.After(now):
		return at.Sub(now)
	}
	return time.Millisecond
}

// Check returns an error if a declaration is incomplete or names an unknown kind, or if two loops have the same name.
func Check(loops []Loop) error {
	known, names := state.Kinds(), map[string]bool{}
	for i := range loops {
		l := &loops[i]
		if l.Name == "" || l.Start == nil {
			return fmt.Errorf("loop %d (%q) needs a name and a Start function", i, l.Name)
		}
		if names[l.Name] {
			return fmt.Errorf("two loops are named %q", l.Name)
		}
		names[l.Name] = true
		for _, kind := range slices.Concat(l.Watches, l.Writes) {
			if !slices.Contains(known, kind) {
				return fmt.Errorf("loop %q declares the unknown kind %q", l.Name, kind)
			}
		}
	}
	return nil
}
