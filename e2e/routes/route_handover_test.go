package routes

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// TestRouteReplacesItsPredecessor changes the listener, the name and the service of a route while clients send requests
// (I8).
func TestRouteReplacesItsPredecessor(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	_, port, _ := net.SplitHostPort(c.Listen)
	routed := func(service, route, listen string, version int) string {
		return harness.Greeter(service, fmt.Sprintf(`env = { NAME = %q, VERSION = "%d" }
  route %q { listen = %q }`, service, version, route, listen))
	}
	step := func(want string, declarations ...string) {
		t.Helper()
		c.Must("apply", "-yes", harness.DeclarationFile(t, declarations...))
		api := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		if got, err := harness.AskMarket(api, "http://"+c.Listen+"/", nil); got != want {
			t.Fatalf("the address answers %q, %v; want %q", got, err, want)
		}
	}
	step("web 1", routed("web", "web", c.Listen, 1))
	clients := harness.VisitMarket(t, nil, c.Listen)
	step("web 2", routed("web", "web", ":"+port, 2))
	step("web 3", routed("web", "front", c.Listen, 3))
	step("shop 1", harness.Greeter("web", ""), routed("shop", "front", c.Listen, 1))
	step("store 1", harness.Greeter("shop", "count = 0"), routed("store", "store", c.Listen, 1))
	clients.Stop()
	clients.Users.Wait()
	if len(clients.Failed) > 0 {
		t.Errorf("I8: %d of %d requests failed: %s", len(clients.Failed), clients.Answers, clients.Failed[0])
	}
	if out := c.Must("route", "show", "store"); !strings.Contains(out, "store-") {
		t.Errorf("the route does not show its instance:\n%s", out)
	}

	// Each of the two routes needs the address that the other one has.
	pair := func(first, second string) string {
		return harness.Greeter("store", fmt.Sprintf(`env = { NAME = "store", VERSION = %[1]q }
  route "store" {
    listen = %[3]q
    path   = %[1]q
  }
  route "second" {
    listen = %[3]q
    path   = %[2]q
  }`, first, second, c.Listen))
	}
	step("store /", pair("/", "/b"))
	step("store /b", pair("/b", "/"))
}
