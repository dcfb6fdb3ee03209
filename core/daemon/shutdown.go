package daemon

import (
	"context"
	"time"

	"github.com/instarhq/instar/core/node/shutdown"
)

// ErrNotShutDown ends a daemon whose machine still runs long after a shutdown. The next start takes instances again.
var ErrNotShutDown = shutdown.ErrStillRunning

// startShutdown finds out what the last shutdown of the machine has stopped, and waits for the next one.
func (d *Daemon) startShutdown(context.Context) error {
	d.shutdown = shutdown.NewNode(shutdown.Config{
		Node: d.cfg.Node, Dir: d.dir, Host: d.host, State: d.state, Logger: d.log.Named("shutdown"), HandOver: d.handOverTo,
		Heard: func() time.Time { return d.beats.client.Acknowledged() },
		Agent: func() shutdown.Agent {
			if a := d.beats.agent.Load(); a != nil {
				return a
			}
			return nil
		},
	})
	d.background("shutdown", d.shutdown.Run)
	return nil
}

// prepareLead returns when the loops of the leader may read the state. They must not take instances for healthy that
// have stopped with this machine.
func (d *Daemon) prepareLead(ctx context.Context) error {
	if err := d.caughtUp(ctx); err != nil {
		return err
	}
	d.shutdown.ReportStopped(ctx)
	return nil
}
