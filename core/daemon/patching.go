package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/feature/patching/machine"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/node/addresses"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/scanner"
)

// unpackDir is the directory for unpacking artifacts during scans.
const unpackDir = "scan"

// startSBOMs starts the scans of this node's artifacts, and keeps the advisories for the time when it is the leader.
func (d *Daemon) startSBOMs(context.Context) error {
	scratch := d.dir.File(unpackDir)
	if err := os.RemoveAll(scratch); err != nil { // remains after a crash
		return fmt.Errorf("scratch directory of the scanner: %w", err)
	}
	d.scanner = scanner.New(d.cfg.Scanner, scratch)
	d.advisories = advisories.New(advisories.Config{
		State: d.state, Documents: d.artifacts, Scanner: d.scanner, Dir: d.dir.File(datadir.Advisories),
		Now: d.clock.Now, Logger: d.log,
	})
	d.sboms = sbom.NewMaker(sbom.Config{
		Node: d.cfg.Node, State: d.state, Artifacts: d.artifacts, Scanner: d.scanner, Scratch: scratch,
		Now: d.clock.Now, Logger: d.log,
	})
	d.background("documents", d.artifacts.KeepDocuments)
	d.background("bills of materials", d.sboms.Run)
	return nil
}

// deriver returns what derives artifacts while this node is the leader.
func (d *Daemon) deriver() (*derive.Runner, error) {
	record, err := d.dir.ReadNode()
	if err != nil {
		return nil, err
	}
	return &derive.Runner{
		Node: d.cfg.Node, Dir: filepath.Join(d.dir.File(unpackDir), "derive"), Commands: d.cfg.Derive,
		Targets: record.Targets, Drivers: d.host.Drivers, Artifacts: d.artifacts, Logger: d.log.Named("derive"),
	}, nil
}

// startMachine reports the packages of the machine, and updates them when a patch requests it.
func (d *Daemon) startMachine(context.Context) error {
	m := &d.cfg.Maintain
	leave := func() {
		addresses.AwaitMove(d.ctx, d.state.View()) // the patch has drained this node
		d.handOver()
	}
	reporter := machine.New(machine.Config{
		Node: d.cfg.Node, State: d.state, SBOMs: d.sboms, Root: m.Root, Command: m.Command, Timeout: m.Timeout,
		Runner: m.Runner,
		Dir:    d.dir.File("maintenance"), Leave: leave, IsStopping: d.shutdown.IsStopping, Now: d.clock.Now,
		Logger: d.log,
	})
	d.background("machine", reporter.Run)
	return nil
}
