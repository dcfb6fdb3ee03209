package cluster

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/launch"
)

// likeBridge stands for the node's address on a bridge: its links have a target of their own, with limited access.
const likeBridge = "127.76.0.9"

// TestUpgradeKeepsConnections upgrades a node of the last release while clients hold connections to a route and to
// links. The connections end only with their instance, and the old processes end with them.
func TestUpgradeKeepsConnections(t *testing.T) {
	soak.Only(t, soak.Upgrade)
	t.Parallel()
	c := harness.StartCluster(t, node.Options{Bin: withOtherProxy(t, releasedBinaries(t))}, func(dataDir string) {
		harness.FailOn(t, os.MkdirAll(dataDir, 0o700))
		saved := fmt.Appendf(nil, `{%q: {"host": %q, "ports": {}}}`, links.Target(likeBridge), likeBridge)
		harness.FailOn(t, os.WriteFile(filepath.Join(dataDir, datadir.Links), saved, 0o600))
	})
	applyTCPService(c, "db", c.Listen, "1s", `"1"`)
	applyTCPService(c, "w", "", "", "service.db.url")
	addresses := map[string]string{"local": c.Listen}
	for _, target := range []string{core.LinkTarget, links.Target(likeBridge)} {
		addresses[target] = linkAddress(c, target, "db")
	}
	held, old := map[string]func() error{}, map[string]launch.State{}
	for target, address := range addresses {
		held[target], old[target] = holdConnection(c, address), proxyRecord(c, target).Current
	}

	c.Node.Use(harness.Built.Bin)
	harness.FailOn(t, c.Node.Restart(t.Context()))
	c.Await("the upgrade of all proxies", func() bool {
		upgraded := true
		for target, address := range addresses {
			_, err := harness.Visit(&http.Client{Timeout: harness.Patience, Transport: &http.Transport{DisableKeepAlives: true}},
				"http://"+address)
			if err := errors.Join(err, held[target]()); err != nil {
				t.Fatalf("a call at %s fails during the upgrade: %v", target, err)
			}
			now := proxyRecord(c, target)
			upgraded = upgraded && now.Current.PID != old[target].PID && now.Next.PID == 0
		}
		return upgraded
	})
	harness.FailOn(t, c.Node.Restart(t.Context())) // the next daemon leaves the old processes alone, too
	outlastDrain(c)
	for target, ask := range held {
		if err := ask(); err != nil {
			t.Errorf("the connection at %s after the upgrade: %v", target, err)
		}
	}
	log, err := os.ReadFile(c.Node.LogPath())
	harness.FailOn(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "bridge_only") ||
			strings.Contains(line, "has taken over") && strings.Contains(line, "healthy=false") {
			t.Errorf("an old process has made its target unhealthy: %s", line)
		}
	}

	applyTCPService(c, "db", c.Listen, "1s", `"2"`)
	for target, ask := range held {
		c.Await("the connection ends with its instance", func() bool { return ask() != nil })
		process := old[target]
		c.Await("the old process ends", func() bool { return !process.Alive() })
	}
}

// withOtherProxy copies some programs, and adds a byte to the proxy. Just after a release, it would be the same file as
// the current one, and so would not be replaced.
func withOtherProxy(t *testing.T, bin string) string {
	t.Helper()
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(dir)) })
	harness.ScriptIn(t, dir, fmt.Sprintf("cp %q/* .; echo >>instar-traffic-proxy", bin))
	return dir
}

// applyTCPService rolls out a service, with a TCP route unless listen is empty. value is an expression for its
// environment.
func applyTCPService(c *harness.Cluster, name, listen, drain, value string) {
	c.Helper()
	program, err := harness.BuildCalls()
	harness.FailOn(c.T, err)
	rollout := []string{`bake = "0s"`}
	route := ""
	if listen != "" {
		route = fmt.Sprintf("route %q {\nlisten = %q\nprotocol = \"tcp\"\ndrain = %q\n}", name, listen, drain)
		rollout = append(rollout, `keep_previous = "0s"`)
	}
	file := filepath.Join(c.Dir, name+".hcl")
	harness.FailOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service %q {
  artifact { source = %q }
  compute "process" { command = ["./calls", "127.0.0.1:${port.http}"] }
  port "http" {}
  env = { VALUE = %s }
  health "tcp" {
    interval    = "500ms"
    healthy_for = "200ms"
  }
  %s
  rollout {
    %s
  }
}`, name, program, value, route, strings.Join(rollout, "\n")), 0o600))
	c.Must("apply", "-yes", file)
}

// outlastDrain returns when the proxy has measured a longer time than the drain time of db.
func outlastDrain(c *harness.Cluster) {
	c.Helper()
	listen, err := node.FreeAddress()
	harness.FailOn(c.T, err)
	applyTCPService(c, "clock", listen, "2s", `"1"`)
	ask := holdConnection(c, listen)
	applyTCPService(c, "clock", listen, "2s", `"2"`)
	c.Await("the drain deadline of another route", func() bool { return ask() != nil })
}

// holdConnection opens a connection, and returns a function that sends a request on it.
func holdConnection(c *harness.Cluster, address string) (ask func() error) {
	c.Helper()
	waittest.For(c, "an answer at "+address, func() error {
		conn, err := (&net.Dialer{}).DialContext(c.Context(), "tcp", address)
		if err != nil {
			return err
		}
		c.Cleanup(func() { _ = conn.Close() })
		in := bufio.NewReader(conn)
		ask = func() error {
			_, _ = io.WriteString(conn, "HEAD / HTTP/1.1\r\nHost: db\r\n\r\n") // the read fails, too
			res, err := http.ReadResponse(in, &http.Request{Method: http.MethodHead})
			if err != nil {
				return err
			}
			return res.Body.Close()
		}
		return ask()
	})
	return ask
}

// linkAddress returns the address of a service's link at a target.
func linkAddress(c *harness.Cluster, target, service string) string {
	c.Helper()
	var saved map[string]struct {
		Host  string
		Ports map[string]int
	}
	c.Await("the link at "+target, func() bool {
		harness.FailOn(c.T, durable.ReadJSON(filepath.Join(c.Node.DataDir(), datadir.Links), &saved))
		return saved[target].Ports[core.LinkName(service)] != 0
	})
	return net.JoinHostPort(saved[target].Host, strconv.Itoa(saved[target].Ports[core.LinkName(service)]))
}

// proxyRecord returns the processes of a target of the proxy. Next exists during an upgrade.
func proxyRecord(c *harness.Cluster, target string) (record struct{ Current, Next launch.State }) {
	c.Helper()
	harness.FailOn(c.T, durable.ReadJSON(filepath.Join(c.Node.DataDir(), "drivers", "targets", "traffic_proxy_"+target,
		"process.json"), &record))
	return record
}
