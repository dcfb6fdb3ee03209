package daemon

import (
	"context"
	"time"
)

const (
	// handOverLimit is the timeout for handing over the leadership before a stop.
	handOverLimit = 5 * time.Second
	// retireGrace is the time for running requests to end before the parts that they use stop.
	retireGrace = time.Second
)

// retire prepares a stop. It asks for time for guarded instances, and hands over the leadership, which avoids an
// election. Then it waits for running requests.
func (d *Daemon) retire() {
	d.leaveFences()
	d.handOver()
	ctx, cancel := context.WithTimeout(context.Background(), retireGrace)
	defer cancel()
	d.server.Finish(ctx)
}

// handOver transfers the leadership to another voter, if this node leads.
func (d *Daemon) handOver() { d.handOverTo("") }

// handOverTo is handOver to a certain voter; empty: any.
func (d *Daemon) handOverTo(node string) {
	if !d.store.IsLeader() {
		return
	}
	servers, err := d.store.Servers()
	voters := 0
	for _, s := range servers {
		if s.Voter {
			voters++
		}
	}
	if err != nil || voters < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), handOverLimit)
	defer cancel()
	if err := d.store.TransferLeadership(ctx, node); err != nil {
		d.log.Warn("leadership was not handed over; the others elect a leader", "error", err)
	}
}
