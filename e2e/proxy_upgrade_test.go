package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/launch"
)

// TestConnectionsOutliveTheProxy upgrades the proxy twice while a client holds a TCP connection. The connection ends only
// with its instance, and the old processes end with it.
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
	conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", c.listen)
	failOn(t, err)
	defer func() { _ = conn.Close() }()
	in := bufio.NewReader(conn)
	ask := func() error {
		_, _ = io.WriteString(conn, "HEAD / HTTP/1.1\r\nHost: db\r\n\r\n") // the read fails, too
		res, err := http.ReadResponse(in, &http.Request{Method: http.MethodHead})
		if err != nil {
			return err
		}
		return res.Body.Close()
	}
	failOn(t, ask())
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

// upgradeProxy installs another binary of the proxy, like a package, and returns the old process when instard has
// finished the upgrade.
func (c *cluster) upgradeProxy(bin string) launch.State {
	c.Helper()
	read := func() (record struct{ Current, Next launch.State }) {
		failOn(c.T, durable.ReadJSON(filepath.Join(c.node.DataDir(), "drivers", "targets", "traffic_proxy_local", "process.json"), &record))
		return record
	}
	old, path := read().Current, filepath.Join(bin, "instar-traffic-proxy")
	data, err := os.ReadFile(path)
	failOn(c.T, err)
	fresh := filepath.Join(bin, ".new")
	failOn(c.T, os.WriteFile(fresh, append(data, '\n'), 0o755))
	failOn(c.T, os.Rename(fresh, path))
	failOn(c.T, c.node.Restart(c.Context()))
	c.await("the upgrade of the proxy", func() bool {
		now := read()
		return now.Current.PID != old.PID && now.Next.PID == 0
	})
	return old
}
