package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// A new route reaches a node whose listeners have closed. It serves there after the node has returned.
func TestRouteReachesANodeThatHasShutDown(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	n, address := tr.Nodes[2], tr.Addresses[2]
	harness.ShutDown(t, n)
	file := filepath.Join(tr.Dir, "hello.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "hello" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" { healthy_for = "200ms" }
  route "web" {
    target = "edge3"
    listen = %q
  }
  rollout { bake = "0s" }
}`, harness.Built.Hello, address), 0o600))
	tr.Must(t, 0, "apply", "-yes", "-detach", file)
	tr.Await(t, "the proxy to store the route", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.DataDir(), "drivers/targets/*edge3/state/*.json"))
		return slices.ContainsFunc(files, func(name string) bool {
			text, _ := os.ReadFile(name)
			return strings.Contains(string(text), address)
		})
	})
	if conn, err := tr.Dial(tr.Ctx, "tcp", address); err == nil {
		t.Fatalf("the node has shut down, and listens again: %v", conn.Close())
	}
	harness.FailOn(t, n.Restart(tr.Ctx))
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: tr.Dial}}
	tr.Await(t, "the route to serve", func() bool {
		resp, err := web.Get("http://" + address)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}
