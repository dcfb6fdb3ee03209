package sbom

import (
	"cmp"
	"context"
	"os"
	"runtime/debug"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scanner"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/scan"
)

// MakeMachine creates the SBOM of this node's machine, unless there is one or it is too early to retry.
// gather copies the files that the scanner needs into a directory, because the machine can change during the scan, and
// returns the digest of the directory.
func (m *Maker) MakeMachine(
	ctx context.Context, machine *core.Machine, gather func(dir string) (core.Digest, error),
) error {
	before, there := state.SBOMs.Get(m.State.View(), machine.Bill())
	switch {
	case machine.Packages == "" || before.Document != "":
		return nil
	case there && before.Again.IsZero() && !m.Scanner.Installed(), there && m.Now().Before(before.Again):
		return nil
	}
	began := m.Now()
	limited, cancel := context.WithTimeoutCause(ctx, longest, core.Errorf(core.CodeTimeout, "it took over %s", longest))
	defer cancel()
	sbom, err := m.readMachine(limited, machine.Packages, gather)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if core.CodeOf(err) == core.CodeConflict {
		return err
	}
	artifact := core.Artifact{
		Digest: machine.Packages, Source: cmp.Or(machine.System, "the operating system") + " on node " + m.Node,
	}
	return m.store(ctx, core.MachineBills, artifact, sbom, err, m.Now().Sub(began))
}

func (m *Maker) readMachine(
	ctx context.Context, digest core.Digest, gather func(dir string) (core.Digest, error),
) (core.Bill, error) {
	if !m.Scanner.Installed() {
		return core.Bill{}, core.Errorf(core.CodeUnsupported, "%w on node %s", scanner.ErrMissing, m.Node)
	}

	// This needs several times the memory of an idle daemon, which would collect its garbage only after minutes.
	defer debug.FreeOSMemory()

	if err := os.MkdirAll(m.Scratch, 0o700); err != nil {
		return core.Bill{}, err
	}
	dir, err := os.MkdirTemp(m.Scratch, "machine-")
	if err != nil {
		return core.Bill{}, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // the next start of the daemon deletes what remains
	ctx, done := scanner.WithRoom(ctx, dir)
	defer done()
	switch copied, err := gather(dir); {
	case err != nil:
		return core.Bill{}, err
	case copied != digest:
		return core.Bill{}, core.Errorf(core.CodeConflict, "packages were installed meanwhile")
	}
	sbom, err := Convert(ctx, m.Scanner, m.Artifacts, scan.KindMachine, dir)
	sbom.Origin = core.BillScanned
	return sbom, err
}
