package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/launch"
)

// TestConnectionsOutliveTheProxy upgrades the proxy twice while a client holds a TCP connection. The connection ends
// only with its instance, and the old processes end with it.
func TestConnectionsOutliveTheProxy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	bin, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(bin)) })
	harness.FailOn(t, node.Link(bin, harness.Built.Bin))
	c := harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	program, err := harness.BuildCalls()
	harness.FailOn(t, err)
	apply := func(version int) {
		file := filepath.Join(c.Dir, "db.hcl")
		harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
  artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { VERSION = "%d" }
  health "http" {
    interval    = "500ms"
    healthy_for = "200ms"
  }
  route "db" {
    listen   = %q
    protocol = "tcp"
    drain    = "1s"
  }
  rollout {
    bake          = "0s"
    keep_previous = "0s"
  }
}`, program, version, c.Listen), 0o600))
		c.Must("apply", "-yes", file)
	}
	apply(1)
	ask := holdConnection(c, c.Listen)
	var old []launch.State
	for i := range 2 {
		old = append(old, upgradeProxy(c, bin))
		if err := ask(); err != nil {
			t.Fatalf("after upgrade %d: %v", i+1, err)
		}
	}
	apply(2)
	c.Await("the connection ends with its instance", func() bool { return ask() != nil })
	c.Await("the old processes end", func() bool { return !old[0].Alive() && !old[1].Alive() })
}

// TestI9StarvedProxyOutlivesARestart gives the proxy no processor time while instard starts, so it misses the deadline
// of the new daemon. The connection of a client stays open.
func TestI9StarvedProxyOutlivesARestart(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	applyTCPService(c, "db", c.Listen, "1s", `"1"`)
	ask, proxy := holdConnection(c, c.Listen), proxyRecord(c, "local").Current
	harness.FailOn(t, c.Node.Stop(t.Context()))
	harness.FailOn(t, syscall.Kill(proxy.PID, syscall.SIGSTOP))
	started := make(chan error, 1)
	go func() { started <- c.Node.Start(t.Context()) }()
	c.Await("instard has stopped waiting for the proxy", func() bool {
		return !proxy.Alive() || proxyRecord(c, "local").Next.PID != 0
	})
	if err := errors.Join(syscall.Kill(proxy.PID, syscall.SIGCONT), <-started); err != nil {
		t.Fatalf("the proxy or instard has ended: %v", err)
	}
	c.Await("one proxy is in charge", func() bool { return proxyRecord(c, "local").Next.PID == 0 })
	harness.FailOn(t, ask())
	harness.FailOn(t, holdConnection(c, c.Listen)())
}

// upgradeProxy installs another binary of the proxy, like a package, and returns the old process when instard has
// finished the upgrade.
func upgradeProxy(c *harness.Cluster, bin string) launch.State {
	c.Helper()
	old, path := proxyRecord(c, "local").Current, filepath.Join(bin, "instar-traffic-proxy")
	data, err := os.ReadFile(path)
	harness.FailOn(c.T, err)
	fresh := filepath.Join(bin, ".new")
	harness.FailOn(c.T, os.WriteFile(fresh, append(data, '\n'), 0o755))
	harness.FailOn(c.T, os.Rename(fresh, path))
	harness.FailOn(c.T, c.Node.Restart(c.Context()))
	c.Await("the upgrade of the proxy", func() bool {
		now := proxyRecord(c, "local")
		return now.Current.PID != old.PID && now.Next.PID == 0
	})
	return old
}
