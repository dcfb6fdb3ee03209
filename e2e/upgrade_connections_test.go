package e2e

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
	"github.com/instarhq/instar/e2e/node"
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
	c := startCluster(t, node.Options{Bin: releasedBinaries(t)}, func(dataDir string) {
		failOn(t, os.MkdirAll(dataDir, 0o700))
		saved := fmt.Appendf(nil, `{%q: {"host": %q, "ports": {}}}`, links.Target(likeBridge), likeBridge)
		failOn(t, os.WriteFile(filepath.Join(dataDir, datadir.Links), saved, 0o600))
	})
	c.applyTCPService("db", c.listen, "1s", `"1"`)
	c.applyTCPService("w", "", "", "service.db.url")
	addresses := map[string]string{"local": c.listen}
	for _, target := range []string{core.LinkTarget, links.Target(likeBridge)} {
		addresses[target] = c.linkAddress(target, "db")
	}
	held, old := map[string]func() error{}, map[string]launch.State{}
	for target, address := range addresses {
		held[target], old[target] = c.holdConnection(address), c.proxyRecord(target).Current
	}

	c.node.Use(built.bin)
	failOn(t, c.node.Restart(t.Context()))
	c.await("the upgrade of all proxies", func() bool {
		upgraded := true
		for target, address := range addresses {
			_, err := visit(&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}},
				"http://"+address)
			if err := errors.Join(err, held[target]()); err != nil {
				t.Fatalf("a call at %s fails during the upgrade: %v", target, err)
			}
			now := c.proxyRecord(target)
			upgraded = upgraded && now.Current.PID != old[target].PID && now.Next.PID == 0
		}
		return upgraded
	})
	failOn(t, c.node.Restart(t.Context())) // the next daemon leaves the old processes alone, too
	c.outlastDrain()
	for target, ask := range held {
		if err := ask(); err != nil {
			t.Errorf("the connection at %s after the upgrade: %v", target, err)
		}
	}
	log, err := os.ReadFile(c.node.LogPath())
	failOn(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "bridge_only") ||
			strings.Contains(line, "has taken over") && strings.Contains(line, "healthy=false") {
			t.Errorf("an old process has made its target unhealthy: %s", line)
		}
	}

	c.applyTCPService("db", c.listen, "1s", `"2"`)
	for target, ask := range held {
		c.await("the connection ends with its instance", func() bool { return ask() != nil })
		process := old[target]
		c.await("the old process ends", func() bool { return !process.Alive() })
	}
}

// applyTCPService rolls out a service, with a TCP route unless listen is empty. value is an expression for its
// environment.
func (c *cluster) applyTCPService(name, listen, drain, value string) {
	c.Helper()
	program, err := buildCalls()
	failOn(c.T, err)
	rollout := []string{`bake = "0s"`}
	route := ""
	if listen != "" {
		route = fmt.Sprintf("route %q {\nlisten = %q\nprotocol = \"tcp\"\ndrain = %q\n}", name, listen, drain)
		rollout = append(rollout, `keep_previous = "0s"`)
	}
	file := filepath.Join(c.dir, name+".hcl")
	failOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service %q {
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
	c.must("apply", "-yes", file)
}

// outlastDrain returns when the proxy has measured a longer time than the drain time of db.
func (c *cluster) outlastDrain() {
	c.Helper()
	listen, err := node.FreeAddress()
	failOn(c.T, err)
	c.applyTCPService("clock", listen, "2s", `"1"`)
	ask := c.holdConnection(listen)
	c.applyTCPService("clock", listen, "2s", `"2"`)
	c.await("the drain deadline of another route", func() bool { return ask() != nil })
}

// holdConnection opens a connection, and returns a function that sends a request on it.
func (c *cluster) holdConnection(address string) (ask func() error) {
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
func (c *cluster) linkAddress(target, service string) string {
	c.Helper()
	var saved map[string]struct {
		Host  string
		Ports map[string]int
	}
	c.await("the link at "+target, func() bool {
		failOn(c.T, durable.ReadJSON(filepath.Join(c.node.DataDir(), datadir.Links), &saved))
		return saved[target].Ports[core.LinkName(service)] != 0
	})
	return net.JoinHostPort(saved[target].Host, strconv.Itoa(saved[target].Ports[core.LinkName(service)]))
}

// proxyRecord returns the processes of a target of the proxy. Next exists during an upgrade.
func (c *cluster) proxyRecord(target string) (record struct{ Current, Next launch.State }) {
	c.Helper()
	failOn(c.T, durable.ReadJSON(filepath.Join(c.node.DataDir(), "drivers", "targets", "traffic_proxy_"+target,
		"process.json"), &record))
	return record
}
