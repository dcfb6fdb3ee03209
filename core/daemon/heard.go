package daemon

import (
	"context"
	"time"
)

// launched is the start time of this process.
var launched = time.Now()

// heard returns the time at which this node last knew that there was a leader: when it sent the last heartbeat that a
// leader has accepted, or, since this start without one, the time of its latest record.
func (d *Daemon) heard() time.Time {
	if at := d.beats.client.Acknowledged(); !at.IsZero() {
		return at
	}
	record, err := d.state.Record(context.Background(), d.state.View().Seq())
	if err != nil {
		return launched
	}
	return record.Txn.Meta.When()
}

// logTime returns the time of the newest record; zero: there is none.
func (d *Daemon) logTime() time.Time {
	record, _ := d.store.Record(context.Background(), d.store.Seq())
	return record.Txn.Meta.Time
}
