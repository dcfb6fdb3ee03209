package routes

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A trial of a restore leaves the address to the original cluster, also when that stops answering.
func TestAddressStaysWithTheOriginalOfATrial(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	repository, password := harness.ResticPlace(t)
	f.Must(0, "apply", "-yes", f.declaration(f.ip))
	f.Must(0, "backup", "init", repository, "-password-file", password)
	f.Must(0, "backup", "create")

	trial := f.Nodes[2]
	harness.FailOn(t, trial.Teardown(f.Ctx))
	harness.FailOn(t, os.RemoveAll(trial.DataDir()))
	holder := f.heldBy(3)
	harness.FailOn(t, trial.StartAgain(f.Ctx))
	out := f.Must(2, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	if !strings.Contains(out, "does not take address public") {
		t.Fatal(out)
	}
	f.says(3, "instar address resume public", "status")
	f.says(3, "is in use by the machine", "address", "resume", "public")
	f.stays(holder)

	harness.FailOn(t, errors.Join(f.Lab.Unplug(f.Ctx, 1, true), f.Lab.Unplug(f.Ctx, 2, true)))
	if pids := f.pids(3, "keepalived"); len(pids) > 0 {
		t.Errorf("keepalived runs on the trial: %v", pids)
	}
	f.says(3, "is held by n3", "address", "resume", "public")

	// Without the original, a restore needs no further command.
	harness.FailOn(t, trial.Teardown(f.Ctx))
	harness.FailOn(t, os.RemoveAll(trial.DataDir()))
	harness.FailOn(t, trial.StartAgain(f.Ctx))
	f.Must(2, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	f.Await("the restored cluster has the address", func() bool { return slices.Contains(f.holders(), 3) })
}

func TestAddressAfterNewInterfaces(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	f.Must(0, "apply", "-yes", f.declaration(f.ip))
	holder := f.heldBy()

	for _, host := range []int{holder%3 + 1, (holder+1)%3 + 1} {
		f.Await("keepalived runs", func() bool { return len(f.pids(host, "keepalived")) > 1 })
		harness.FailOn(t, f.Lab.RenewInterface(f.Ctx, host))
	}
	harness.FailOn(t, f.Lab.Unplug(f.Ctx, holder, true))
	f.heldBy(holder)
}
