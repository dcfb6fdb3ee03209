package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// answering declares a service that answers with its name, on a route with the attributes match.
func (c *cluster) answering(name, match string) string {
	return greeter(name, fmt.Sprintf(`env = { NAME = %q, VERSION = "1" }
  route %[1]q {
    listen = %q
    %s
  }`, name, c.listen, match))
}

// I12: a token cannot take the requests of another team's service, and a plan says whose requests move.
func TestTokenCannotTakeRequests(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must("apply", "-yes", declarationFile(t, c.answering("shop", `host = "shop.example"`), c.answering("rest", "")))
	blog := c.limitedClient("blog", "blog*")
	for _, test := range []struct{ host, path, loser string }{
		{"shop.example", "/login", "shop"}, {"blog.example", "/", "rest"},
	} {
		file := declarationFile(t, c.answering("blog", fmt.Sprintf("host = %q\npath = %q", test.host, test.path)))
		_, plan := c.instar("plan", file)
		c.mustContain(plan, "from service "+test.loser)
		if out, err := blog("apply", "-yes", file); err == nil ||
			!strings.Contains(out, fmt.Sprintf("may not change the service %q", test.loser)) {
			t.Errorf("%+v: the apply returns %v:\n%s", test, err, out)
		}
		got, err := askMarket(&http.Client{}, "http://"+c.listen+test.path, func(r *http.Request) { r.Host = test.host })
		if got != test.loser+" 1" {
			t.Errorf("%+v: the answer is %q, %v", test, got, err)
		}
	}
}

func TestOneApplyGivesAnAddressToAnotherService(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.must("apply", "-yes", declarationFile(t, c.answering("old", "")))
	c.must("apply", "-yes", declarationFile(t, greeter("old", "count = 0"), c.answering("new", "")))
	if got, err := askMarket(&http.Client{}, "http://"+c.listen, nil); got != "new 1" {
		t.Errorf("the answer is %q, %v", got, err)
	}
}
