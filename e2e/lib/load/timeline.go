package load

import "time"

// Interval is the time in which a revision was active, from From to To. If To is zero, it is still active.
type Interval struct {
	Revision int
	From, To time.Time
}

// Timeline has the intervals of all revisions. They overlap, because both revisions are active between the commit of
// a switch and its confirmation by every data plane.
type Timeline []Interval

// NewTimeline returns a timeline with a revision that is active from the given time.
func NewTimeline(revision int, at time.Time) Timeline {
	return Timeline{{Revision: revision, From: at}}
}

// Switch adds a switch. The new revision is active from the commit, and the old one until every data plane has
// confirmed.
func (t Timeline) Switch(to int, committed, confirmed time.Time) Timeline {
	if n := len(t); n > 0 {
		t[n-1].To = confirmed
	}
	return append(t, Interval{Revision: to, From: committed})
}

// Active reports whether the revision was active at any time from begin to end, inclusive.
func (t Timeline) Active(revision int, begin, end time.Time) bool {
	for _, i := range t {
		if i.Revision == revision && !end.Before(i.From) && (i.To.IsZero() || begin.Before(i.To)) {
			return true
		}
	}
	return false
}
