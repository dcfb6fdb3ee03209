package daemon

import (
	"context"
	"fmt"
	"os"

	"github.com/instarhq/instar/core/feature/patching/advisories"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/scanner"
)

// unpackDir is the directory for unpacking artifacts during scans.
const unpackDir = "scan"

// startBills starts the scans of this node's artifacts, and keeps the advisories for the time when it is the leader.
func (d *Daemon) startBills(context.Context) error {
	scratch := d.dir.File(unpackDir)
	if err := os.RemoveAll(scratch); err != nil { // remains after a crash
		return fmt.Errorf("scratch directory of the scanner: %w", err)
	}
	d.scanner = scanner.New(d.cfg.Scanner, scratch)
	d.advisories = advisories.New(advisories.Config{
		State: d.state, Documents: d.artifacts, Scanner: d.scanner, Dir: d.dir.File(datadir.Advisories), Now: d.clock.Now, Logger: d.log,
	})
	d.bills = sbom.NewMaker(sbom.Config{
		Node: d.cfg.Node, State: d.state, Artifacts: d.artifacts, Scanner: d.scanner, Scratch: scratch, Now: d.clock.Now, Logger: d.log,
	})
	d.background("documents", d.artifacts.KeepDocuments)
	d.background("bills of materials", d.bills.Run)
	return nil
}
