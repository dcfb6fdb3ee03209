package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// greeter declares a service that answers with its name. more has further attributes and blocks.
func greeter(name, more string) string {
	return fmt.Sprintf(`service %q {
  artifact { source = %q }
  compute "process" { command = ["./environment", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {
    path        = "/healthz"
    healthy_for = "1ms"
  }
  rollout { bake = "0s" }
  %s
}
`, name, built.market, more)
}

// declarationFile writes declarations into a new file.
func declarationFile(t *testing.T, declarations ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "services.hcl")
	failOn(t, os.WriteFile(file, []byte(strings.Join(declarations, "\n")), 0o600))
	return file
}

// TestRouteReplacesItsPredecessor changes the listener, the name and the service of a route while clients send requests
// (I8).
func TestRouteReplacesItsPredecessor(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	_, port, _ := net.SplitHostPort(c.listen)
	routed := func(service, route, listen string, version int) string {
		return greeter(service, fmt.Sprintf(`env = { NAME = %q, VERSION = "%d" }
  route %q { listen = %q }`, service, version, route, listen))
	}
	step := func(want string, declarations ...string) {
		t.Helper()
		c.must("apply", "-yes", declarationFile(t, declarations...))
		api := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		if got, err := askMarket(api, "http://"+c.listen+"/", nil); got != want {
			t.Fatalf("the address answers %q, %v; want %q", got, err, want)
		}
	}
	step("web 1", routed("web", "web", c.listen, 1))
	clients := visitMarket(t, nil, c.listen)
	step("web 2", routed("web", "web", ":"+port, 2))
	step("web 3", routed("web", "front", c.listen, 3))
	step("shop 1", greeter("web", ""), routed("shop", "front", c.listen, 1))
	step("store 1", greeter("shop", "count = 0"), routed("store", "store", c.listen, 1))
	clients.stop()
	clients.users.Wait()
	if len(clients.failed) > 0 {
		t.Errorf("I8: %d of %d requests failed: %s", len(clients.failed), clients.answers, clients.failed[0])
	}
	if out := c.must("route", "show", "store"); !strings.Contains(out, "store-") {
		t.Errorf("the route does not show its instance:\n%s", out)
	}

	// Each of the two routes needs the address that the other one has.
	pair := func(first, second string) string {
		return greeter("store", fmt.Sprintf(`env = { NAME = "store", VERSION = %[1]q }
  route "store" {
    listen = %[3]q
    path   = %[1]q
  }
  route "second" {
    listen = %[3]q
    path   = %[2]q
  }`, first, second, c.listen))
	}
	step("store /", pair("/", "/b"))
	step("store /b", pair("/b", "/"))
}
