package daemon

import (
	"context"

	"github.com/instarhq/instar/core/node/output"
	"github.com/instarhq/instar/core/node/output/archive"
	"github.com/instarhq/instar/core/node/output/forward"
	"github.com/instarhq/instar/core/platform/datadir"
)

func (d *Daemon) startOutput(context.Context) error {
	config := archive.Config{
		Limits: d.cfg.OutputLimits, Dir: d.dir.File(datadir.Output), Node: d.cfg.Node, Logger: d.log.Named("output"),
	}
	if d.cfg.OutputReceiver != nil {
		forwarder := forward.New(d.cfg.OutputReceiver, config.Logger)
		config.Forward = forwarder.Send
		d.background("forwarding of output", forwarder.Run)
	}
	d.archive = archive.New(config)
	return nil
}

// output returns the output of this node's instances.
func (d *Daemon) output() *output.Source {
	return &output.Source{Node: d.cfg.Node, State: d.state, Host: d.host, Archive: d.archive, Leader: d.store.Leader}
}
