package routes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// answering declares a service that answers with its name, on a route with the attributes match.
func answering(c *harness.Cluster, name, match string) string {
	return harness.Greeter(name, fmt.Sprintf(`env = { NAME = %q, VERSION = "1" }
  route %[1]q {
    listen = %q
    %s
  }`, name, c.Listen, match))
}

// I12: a token cannot take the requests of another team's service, and a plan says whose requests move.
func TestTokenCannotTakeRequests(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes",
		harness.DeclarationFile(t, answering(c, "shop", `host = "shop.example"`), answering(c, "rest", "")))
	blog := c.LimitedClient("blog", "blog*")
	for _, test := range []struct{ host, path, loser string }{
		{"shop.example", "/login", "shop"}, {"blog.example", "/", "rest"},
	} {
		file := harness.DeclarationFile(t, answering(c, "blog", fmt.Sprintf("host = %q\npath = %q", test.host, test.path)))
		_, plan := c.Instar("plan", file)
		c.MustContain(plan, "from service "+test.loser)
		if out, err := blog("apply", "-yes", file); err == nil ||
			!strings.Contains(out, fmt.Sprintf("may not change the service %q", test.loser)) {
			t.Errorf("%+v: the apply returns %v:\n%s", test, err, out)
		}
		got, err := harness.AskMarket(&http.Client{}, "http://"+c.Listen+test.path, func(r *http.Request) {
			r.Host = test.host
		})
		if got != test.loser+" 1" {
			t.Errorf("%+v: the answer is %q, %v", test, got, err)
		}
	}
}

func TestOneApplyGivesAnAddressToAnotherService(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must("apply", "-yes", harness.DeclarationFile(t, answering(c, "old", "")))
	c.Must("apply", "-yes", harness.DeclarationFile(t, harness.Greeter("old", "count = 0"), answering(c, "new", "")))
	if got, err := harness.AskMarket(&http.Client{}, "http://"+c.Listen, nil); got != "new 1" {
		t.Errorf("the answer is %q, %v", got, err)
	}
}
