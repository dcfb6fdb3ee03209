package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/launch"
)

// TestConnectionsOutliveTheProxy upgrades the proxy twice while a client holds a TCP connection. The connection ends
// only with its instance, and the old processes end with it.
func TestConnectionsOutliveTheProxy(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	bin, err := node.TempDir()
	failOn(t, err)
	t.Cleanup(func() { failOn(t, os.RemoveAll(bin)) })
	failOn(t, node.Link(bin, built.bin))
	c := startCluster(t, node.Options{Bin: bin}, func(string) {})
	program, err := buildCalls()
	failOn(t, err)
	apply := func(version int) {
		file := filepath.Join(c.dir, "db.hcl")
		failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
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
}`, program, version, c.listen), 0o600))
		c.must("apply", "-yes", file)
	}
	apply(1)
	ask := c.holdConnection(c.listen)
	var old []launch.State
	for i := range 2 {
		old = append(old, c.upgradeProxy(bin))
		if err := ask(); err != nil {
			t.Fatalf("after upgrade %d: %v", i+1, err)
		}
	}
	apply(2)
	c.await("the connection ends with its instance", func() bool { return ask() != nil })
	c.await("the old processes end", func() bool { return !old[0].Alive() && !old[1].Alive() })
}

// TestI9StarvedProxyOutlivesARestart gives the proxy no processor time while instard starts, so it misses the deadline
// of the new daemon. The connection of a client stays open.
func TestI9StarvedProxyOutlivesARestart(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	c.applyTCPService("db", c.listen, "1s", `"1"`)
	ask, proxy := c.holdConnection(c.listen), c.proxyRecord("local").Current
	failOn(t, c.node.Stop(t.Context()))
	failOn(t, syscall.Kill(proxy.PID, syscall.SIGSTOP))
	started := make(chan error, 1)
	go func() { started <- c.node.Start(t.Context()) }()
	c.await("instard has stopped waiting for the proxy", func() bool {
		return !proxy.Alive() || c.proxyRecord("local").Next.PID != 0
	})
	if err := errors.Join(syscall.Kill(proxy.PID, syscall.SIGCONT), <-started); err != nil {
		t.Fatalf("the proxy or instard has ended: %v", err)
	}
	c.await("one proxy is in charge", func() bool { return c.proxyRecord("local").Next.PID == 0 })
	failOn(t, ask())
	failOn(t, c.holdConnection(c.listen)())
}

// upgradeProxy installs another binary of the proxy, like a package, and returns the old process when instard has
// finished the upgrade.
func (c *cluster) upgradeProxy(bin string) launch.State {
	c.Helper()
	old, path := c.proxyRecord("local").Current, filepath.Join(bin, "instar-traffic-proxy")
	data, err := os.ReadFile(path)
	failOn(c.T, err)
	fresh := filepath.Join(bin, ".new")
	failOn(c.T, os.WriteFile(fresh, append(data, '\n'), 0o755))
	failOn(c.T, os.Rename(fresh, path))
	failOn(c.T, c.node.Restart(c.Context()))
	c.await("the upgrade of the proxy", func() bool {
		now := c.proxyRecord("local")
		return now.Current.PID != old.PID && now.Next.PID == 0
	})
	return old
}
