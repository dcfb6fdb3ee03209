package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// A new route reaches a node whose listeners have closed. It serves there after the node has returned.
func TestRouteReachesANodeThatHasShutDown(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := emptyTrio(t, built.bin)
	n, address := tr.Nodes[2], tr.addresses[2]
	shutDown(t, n)
	file := filepath.Join(tr.dir, "hello.hcl")
	failOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "hello" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" { healthy_for = "200ms" }
  route "web" {
    target = "edge3"
    listen = %q
  }
  rollout { bake = "0s" }
}`, built.hello, address), 0o600))
	tr.must(t, 0, "apply", "-yes", "-detach", file)
	tr.await(t, "the proxy to store the route", func() bool {
		files, _ := filepath.Glob(filepath.Join(n.DataDir(), "drivers/targets/*edge3/state/*.json"))
		return slices.ContainsFunc(files, func(name string) bool {
			text, _ := os.ReadFile(name)
			return strings.Contains(string(text), address)
		})
	})
	if conn, err := tr.dial(tr.ctx, "tcp", address); err == nil {
		t.Fatalf("the node has shut down, and listens again: %v", conn.Close())
	}
	failOn(t, n.Restart(tr.ctx))
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: tr.dial}}
	tr.await(t, "the route to serve", func() bool {
		resp, err := web.Get("http://" + address)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}
