package apitest

import "time"

// LoseLeader makes the API one of a node that has not heard of a leader since then; the zero time: it has one again.
func (f *Fixture) LoseLeader(since time.Time) { f.lost.Store(&since) }

func (f *Fixture) leader() string {
	if since := f.lost.Load(); since != nil && !since.IsZero() {
		return ""
	}
	return "n1"
}

func (f *Fixture) heard() time.Time {
	if since := f.lost.Load(); since != nil && !since.IsZero() {
		return *since
	}
	return time.Now()
}
