package nodes

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core/platform/heartbeat"
)

// A node that answers for a few seconds between its outages would withdraw each failover, and lose its guarded
// instances each time. So a node that flaps stays unreachable until its heartbeats are steady.

const (
	// A node flaps if its gaps add up to flapTotal within flapWindow.
	flapTotal  = 20 * time.Second
	flapWindow = 2 * time.Minute
	// maxGapWeight is the most that one gap counts. So one long outage and a short hiccup are not flapping.
	maxGapWeight = flapTotal / 2
	// steadyAfterFlapping is how long the heartbeats of a flapping node must arrive without a gap.
	steadyAfterFlapping = time.Minute
)

// gap is a time in which the heartbeats of a node were missing.
type gap struct {
	seen      time.Time // when the leader last saw the silence
	length    time.Duration
	isExcused bool // most nodes were silent, so the leader may have been the cause
}

// gapHistory has the recent gaps of one process of instard on one node.
type gapHistory struct {
	started    time.Time // of that process
	gaps       []gap
	isOpen     bool // the newest gap has not ended
	isFlapping bool
}

// observe takes the current sight of the node, and reports whether the node flaps.
func (h *gapHistory) observe(sight *heartbeat.Sight, isMassOutage bool, now time.Time) bool {
	// A restart of instard explains a gap. An older version does not tell its restarts, so its gaps never count.
	if sight.Beat.Started.IsZero() || !sight.Beat.Started.Equal(h.started) {
		*h = gapHistory{started: sight.Beat.Started}
		return false
	}

	if sight.Silent > unreachableAfter {
		h.extend(sight.Silent, isMassOutage, now)
	} else {
		h.isOpen = false
	}

	if isSteady(sight) && h.isFlapping {
		*h = gapHistory{started: h.started}
	}
	h.gaps = slices.DeleteFunc(h.gaps, func(g gap) bool { return now.Sub(g.seen) > flapWindow })
	h.isOpen = h.isOpen && len(h.gaps) > 0
	h.isFlapping = h.isFlapping || h.total() >= flapTotal
	return h.isFlapping
}

// extend notes that the node is silent now.
func (h *gapHistory) extend(silent time.Duration, isMassOutage bool, now time.Time) {
	if !h.isOpen {
		h.gaps = append(h.gaps, gap{})
		h.isOpen = true
	}

	newest := &h.gaps[len(h.gaps)-1]
	newest.seen = now
	newest.length = silent
	newest.isExcused = newest.isExcused || isMassOutage
}

func (h *gapHistory) total() (sum time.Duration) {
	for _, g := range h.gaps {
		if !g.isExcused {
			sum += min(g.length, maxGapWeight)
		}
	}
	return sum
}

// isSteady reports whether a node has answered, or has been silent, for long enough to end its flapping.
func isSteady(sight *heartbeat.Sight) bool {
	if sight.Silent > unreachableAfter {
		return sight.Silent >= steadyAfterFlapping
	}
	return sight.Steady >= steadyAfterFlapping
}
