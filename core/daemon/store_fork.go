package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/raftstore"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// forkReportLimit is the time for which a forked node looks for a leader before it exits. Each start tries again.
const forkReportLimit = 15 * time.Second

// watchStore ends the daemon when its store stops.
func (d *Daemon) watchStore(ctx context.Context) error {
	var err error
	select {
	case err = <-d.store.Failed():
	case <-ctx.Done():
		// Another part may have noticed the end of the store first.
		select {
		case err = <-d.store.Failed():
		default:
		}
	}

	var forked *raftstore.ForkError
	if errors.As(err, &forked) {
		d.cancel(d.adviseOnFork(forked)) // before the report, so that the node admits no more tokens
		d.reportFork(forked)
	}
	return err
}

func (d *Daemon) adviseOnFork(forked *raftstore.ForkError) error {
	return unusable(forked, "repeat those changes in the cluster, revocations first. Then, "+
		adviseToFetch(d.dir.File("store"), "forked"))
}

// reportFork tells the leader, so that the status of the cluster names the lost records.
func (d *Daemon) reportFork(forked *raftstore.ForkError) {
	if d.member == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(d.ctx), forkReportLimit)
	defer cancel()

	others := slices.DeleteFunc(d.member.registry.Nodes(), func(node string) bool { return node == d.cfg.Node })
	for {
		err := cluster.ReportFork(ctx, d.mesh, others, forked.Fork)
		if err == nil {
			return
		}
		if retry.Pause(ctx, time.Second) != nil {
			d.log.Warn("no leader has got the report about this node's log", "error", err)
			return
		}
	}
}
