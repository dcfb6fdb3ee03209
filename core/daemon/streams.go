package daemon

import (
	"github.com/instarhq/instar/core/feature/auditlog"
	"github.com/instarhq/instar/core/feature/auditlog/receiver"
	"github.com/instarhq/instar/core/observe/telemetry"
	"github.com/instarhq/instar/core/platform/datadir"
)

// streams provides this node's data for the streams of the audit log.
func (d *Daemon) streams() auditlog.Config {
	return auditlog.Config{
		State: d.state, Log: d.store, Past: d.store, Signers: d.snapshots.Repository.Maker.Signers, Node: d.cfg.Node, Dir: d.dir.File(datadir.Streams),
		Progress: &d.sent, Open: receiver.Open, Now: d.clock.Now, Logger: d.log,
	}
}

func (d *Daemon) streamFigures() map[string]telemetry.Stream {
	all := map[string]telemetry.Stream{}
	for name, f := range d.sent.Streams() {
		all[name] = telemetry.Stream(f)
	}
	return all
}
