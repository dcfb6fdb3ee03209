package daemon

import (
	"context"

	"github.com/instarhq/instar/core/feature/patching/machine"
)

// startMachine reports the packages of the machine, and updates them when a patch requests it.
func (d *Daemon) startMachine(context.Context) error {
	m := &d.cfg.Maintain
	reporter := machine.New(machine.Config{
		Node: d.cfg.Node, State: d.state, SBOMs: d.bills, Root: m.Root, Command: m.Command, Timeout: m.Timeout, Runner: m.Runner,
		Dir: d.dir.File("maintenance"), Leave: d.handOver, IsStopping: d.shutdown.IsStopping, Now: d.clock.Now, Logger: d.log,
	})
	d.background("machine", reporter.Run)
	return nil
}
