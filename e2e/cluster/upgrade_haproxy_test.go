package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestUpgradeBehindHAProxy replaces the programs of the last release while a real HAProxy serves customers. Other
// users share that HAProxy, so the new driver reloads it once at most. No request and no WebSocket session fails.
func TestUpgradeBehindHAProxy(t *testing.T) {
	soak.Only(t, soak.Upgrade) // building the previous release takes minutes
	t.Parallel()
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	bin, config := filepath.Join(dir, "bin"), filepath.Join(dir, "instard.hcl")
	harness.Execute(t, "cp", "-r", releasedBinaries(t), bin)
	b, target := harness.StartHAProxy(t, "200ms")
	harness.FailOn(t, os.WriteFile(config, []byte(harness.HAProxyConfig+target), 0o600))
	c := harness.StartCluster(t, node.Options{Bin: bin, Config: config}, func(string) {})
	reloads := func() int {
		processes, err := socket.Master{Path: b.Socket()}.Processes(t.Context())
		harness.FailOn(t, err)
		return processes.Reloads
	}

	c.Deploy("driver=haproxy", "version=1")
	instances, before := c.Births.Alive(), reloads()
	customers := c.Customers(0.3)
	installPrograms(t, harness.Built.Bin, bin)
	harness.FailOn(t, c.Node.Restart(t.Context()))
	waittest.For(t, "all drivers are replaced", func() error { return c.Node.CheckDriversRun(bin) })
	if now := c.Births.Alive(); !harness.SameKeys(now, instances) {
		t.Errorf("instances %v ran before the upgrade, %v run after it", instances, now)
	}

	// A rollout needs no reload, and it ends only after the new driver has written its configuration.
	c.Deploy("driver=haproxy", "version=2")
	if n := reloads() - before; n > 1 {
		t.Errorf("the upgrade has reloaded HAProxy %d times, want once at most", n)
	}
	c.Satisfied(customers.Stop())
	c.Hold(judge.All)
}
