package sdktest

import (
	"net/http"
	"net/http/cookiejar"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficSticky = []trafficCheck{
	{"sticky/cookie", "the sticky revision has the lowest numbers, and the cookie has its age", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedSplit)
		one, two, r := c.stickyRoute()
		r = next(r, pool(1, 1, one.address), pool(2, 1, two.address))
		cl := c.client(r)
		c.apply(r)
		cl.want(c, 2, "Cookie", sdk.ClientCookie+"="+plain(sdk.FirstClient))
		cl.want(c, 1, "Cookie", sdk.ClientCookie+"="+plain(sdk.LastClient))

		cookie, err := http.ParseSetCookie(c.ask(insider, r, "a.example/").want(200).header.Get("Set-Cookie"))
		if err != nil {
			c.Fatalf("a new client of a route with Route.sticky gets no cookie: %v", err)
		}
		wantField(c, "Sticky.max_age in the cookie", time.Duration(cookie.MaxAge)*time.Second, r.Sticky.MaxAge)
	}},
	{"sticky/stays", "a client that the new revision has served stays there while its weight grows", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedSplit)
		one, two, r := c.stickyRoute()
		r = next(r, pool(1, 3, one.address), pool(2, 1, two.address))
		c.apply(r)
		const clients = 80
		at := make([]string, clients)
		users := make([]*client, clients)
		moved := 0
		for i := range users {
			users[i] = c.user(r)
			at[i] = c.answers(users[i])
			for range 3 {
				if again := c.answers(users[i]); again != at[i] {
					c.Fatalf("a client is first at %s, then at %s", at[i], again)
				}
			}
			if at[i] == "revision 2" {
				moved++
			}
		}
		// A quarter is expected. A driver that works is off by so much less than once in a million runs.
		if moved < 3 || moved > 45 {
			c.Errorf("%d of %d clients are at revision 2, which has a quarter of the weight", moved, clients)
		}
		r = next(r, pool(1, 1, one.address), pool(2, 3, two.address))
		c.apply(r)
		for i := range users {
			if now := c.answers(users[i]); at[i] == "revision 2" && now != at[i] {
				c.Errorf("a client was at %s, and is at %s when its weight has grown", at[i], now)
			}
		}
	}},
	{
		"sticky/preview", "the preview cookie has the effect of the header, or none if there is no such preview",
		func(c *trafficRun) {
			c.needsFeature(sdk.UnsupportedSplit)
			one, two, r := c.stickyRoute()
			r = next(r, pool(1, 1, one.address), pool(2, 0, two.address))
			r.Pools[1].Preview = true
			c.apply(r)
			cl := c.client(r)
			cl.want(c, 2, "Cookie", sdk.PreviewHeader+"=2")
			cl.want(c, 1, "Cookie", "other=1; "+sdk.PreviewHeader+"=7")
			cl.want(c, 1, "Cookie", sdk.PreviewHeader+"=x; "+sdk.ClientCookie+"=99999")
		},
	},
}

// stickyRoute returns a route without pools, and a backend for each of the revisions 1 and 2.
func (c *trafficRun) stickyRoute() (one, two *backend, r sdk.Route) {
	c.Helper()
	if !c.has(sdk.CapSticky) {
		c.Skipf("not run: the driver does not declare capability %q", sdk.CapSticky)
	}
	r = c.route()
	r.Sticky = &sdk.Sticky{Revision: 2, MaxAge: time.Hour}
	return startBackend(c, 1), startBackend(c, 2), r
}

// user returns a client that keeps its cookies.
func (c *trafficRun) user(r sdk.Route) *client {
	c.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		c.Fatalf("cookies: %v", err)
	}
	cl := c.client(r)
	cl.http.Jar = jar
	return cl
}

// answers returns the body of an answer: the revision.
func (c *trafficRun) answers(cl *client) string {
	c.Helper()
	status, body, err := cl.get(c.Context(), "/")
	if err != nil || status != http.StatusOK {
		c.Fatalf("GET: %d %q, %v", status, body, err)
	}
	return body
}
