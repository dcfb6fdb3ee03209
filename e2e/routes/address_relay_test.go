package routes

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/relay/plane"
)

// relays returns the processes of a host that carry connections between nodes.
func (f *floating) relays(host int) []int {
	pids, err := f.Lab.Processes(f.Ctx, host)
	harness.FailOn(f.T, err)
	return slices.DeleteFunc(pids, func(pid int) bool {
		arguments, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // it may have ended
		return !bytes.Contains(arguments, []byte(plane.WorkerArgument))
	})
}

// A relay that hangs is replaced. Until then, its node does not hold the address.
func TestAddressAvoidsAStoppedRelay(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	f := newFloating(t)
	first := f.open()
	stopped := f.relays(first)[0]
	harness.FailOn(t, syscall.Kill(stopped, syscall.SIGSTOP))

	second := f.servedBy(first)
	f.Await("another relay runs", func() bool {
		if slices.Contains(f.holders(), first) {
			t.Fatal("the address has returned to the node whose relay hangs")
		}
		relays := f.relays(first)
		return len(relays) > 0 && !slices.Contains(relays, stopped)
	})
	f.Await("the status has no problem of a node", func() bool {
		problems, err := f.Nodes[second-1].API.Problems(f.Ctx, "")
		return err == nil && !slices.ContainsFunc(problems.Items, func(p core.Risk) bool { return p.Node != "" })
	})
	harness.FailOn(t, f.buy(f.Lab.Address(first)))
}
