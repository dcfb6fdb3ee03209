package e2e

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// A trial of a restore leaves the address to the original cluster, also when that stops answering.
func TestAddressStaysWithTheOriginalOfATrial(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	repository, password := resticPlace(t)
	f.must(0, "apply", "-yes", f.declaration(f.ip))
	f.must(0, "backup", "init", repository, "-password-file", password)
	f.must(0, "backup", "create")

	trial := f.Nodes[2]
	failOn(t, trial.Teardown(f.ctx))
	failOn(t, os.RemoveAll(trial.DataDir()))
	holder := f.heldBy(3)
	failOn(t, trial.StartAgain(f.ctx))
	out := f.must(2, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	if !strings.Contains(out, "does not take address public") {
		t.Fatal(out)
	}
	f.says(3, "instar address resume public", "status")
	f.says(3, "is in use by the machine", "address", "resume", "public")
	f.stays(holder)

	failOn(t, errors.Join(f.lab.Unplug(f.ctx, 1, true), f.lab.Unplug(f.ctx, 2, true)))
	if pids := f.pids(3, "keepalived"); len(pids) > 0 {
		t.Errorf("keepalived runs on the trial: %v", pids)
	}
	f.says(3, "is held by n3", "address", "resume", "public")

	// Without the original, a restore needs no further command.
	failOn(t, trial.Teardown(f.ctx))
	failOn(t, os.RemoveAll(trial.DataDir()))
	failOn(t, trial.StartAgain(f.ctx))
	f.must(2, "backup", "restore", "-all", "-yes", "-repository", repository, "-password-file", password)
	f.await("the restored cluster has the address", func() bool { return slices.Contains(f.holders(), 3) })
}

func TestAddressAfterNewInterfaces(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	f.must(0, "apply", "-yes", f.declaration(f.ip))
	holder := f.heldBy()

	for _, host := range []int{holder%3 + 1, (holder+1)%3 + 1} {
		f.await("keepalived runs", func() bool { return len(f.pids(host, "keepalived")) > 1 })
		failOn(t, f.lab.RenewInterface(f.ctx, host))
	}
	failOn(t, f.lab.Unplug(f.ctx, holder, true))
	f.heldBy(holder)
}
