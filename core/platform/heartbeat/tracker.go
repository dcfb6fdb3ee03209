package heartbeat

import (
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/pulse"
)

const (
	// tick is how often the tracker checks the clock. If a tick is late by pause, this process did not run: it was
	// stopped or starved, or the machine slept.
	tick  = 250 * time.Millisecond
	pause = time.Second
	// gap is the longest time between two heartbeats of a node with a stable connection.
	gap = 3 * time.Second
)

// Tracker stores on the leader when the last heartbeat of each node arrived. It starts again with each term. Safe for
// concurrent use.
type Tracker struct {
	changed chan struct{}

	mu      sync.Mutex
	leading bool
	ticked  time.Time // when this process was last known to run
	awake   time.Time // heartbeats are rejected until then
	since   time.Time // the start of the term, moved by the pauses of this process
	nodes   map[string]*sighting
}

type sighting struct {
	last   time.Time // the newest heartbeat, moved by the pauses of this process since
	steady time.Time // the first heartbeat since the last gap
	beat   Beat
}

// NewTracker returns a tracker that accepts no heartbeats yet.
func NewTracker() *Tracker {
	return &Tracker{changed: make(chan struct{}, 1), nodes: map[string]*sighting{}}
}

// Lead accepts heartbeats until ctx ends, which must end with the leadership. At its start no node counts as silent,
// because the nodes did not know the leader yet.
func (t *Tracker) Lead(ctx context.Context) {
	t.begin()
	defer t.end()
	ticker := pulse.NewTicker(tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			t.tick(time.Now())
		}
	}
}

func (t *Tracker) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.leading, t.ticked, t.since, t.awake = true, now, now, now
	clear(t.nodes)
}

func (t *Tracker) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leading = false
}

// tick detects that this process did not run for a while. That time does not count as silence of the nodes. For a
// moment the tracker then rejects heartbeats, because this node may have lost the leadership without knowing it.
func (t *Tracker) tick(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wake(now)
	t.ticked = now
}

func (t *Tracker) wake(now time.Time) {
	slept := now.Sub(t.ticked)
	if slept < pause {
		return
	}
	t.ticked, t.awake = now, now.Add(pause)
	t.since = t.since.Add(slept)
	for _, s := range t.nodes {
		s.last = s.last.Add(slept)
	}
}

// Take stores a heartbeat. The error is CodeNotLeader if this node does not lead, or does not know whether it still
// does.
func (t *Tracker) Take(beat Beat) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if !t.leading {
		return core.Errorf(core.CodeNotLeader, "this node does not lead")
	}
	t.wake(now)
	if now.Before(t.awake) {
		e := core.Errorf(core.CodeNotLeader, "this node was paused, and does not know yet whether it still leads")
		e.RetryAfter = t.awake.Sub(now)
		return e
	}
	s := t.nodes[beat.Node]
	if s == nil {
		s = &sighting{}
		t.nodes[beat.Node] = s
	}
	again := now.Sub(s.last) > gap
	if again {
		s.steady = now
	}
	if again || s.beat.Settled != beat.Settled {
		t.signal()
	}
	s.last, s.beat = now, beat
	return nil
}

func (t *Tracker) signal() {
	select {
	case t.changed <- struct{}{}:
	default:
	}
}

// Changed is readable after a heartbeat arrived from a node that was silent. It has one reader.
func (t *Tracker) Changed() <-chan struct{} { return t.changed }

// Sight is what the leader knows of a node.
type Sight struct {
	Silent time.Duration // since the last heartbeat, or since the start of the term
	Heard  bool          // a heartbeat has arrived in this term
	Steady time.Duration // how long heartbeats have arrived without a gap, up to the last one
	Beat   Beat          // the last heartbeat
}

// Look returns what is known of a node. ok is false if this node does not lead, or was paused a moment ago.
func (t *Tracker) Look(node string) (sight Sight, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.wake(now)
	if !t.leading || now.Before(t.awake) {
		return Sight{}, false
	}
	s := t.nodes[node]
	if s == nil {
		return Sight{Silent: now.Sub(t.since)}, true
	}
	return Sight{Silent: now.Sub(s.last), Heard: true, Steady: s.last.Sub(s.steady), Beat: s.beat}, true
}
