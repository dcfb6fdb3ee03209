package sdktest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficRequests = []trafficCheck{
	{"prefer/fallback", "other endpoints get requests only while no preferred one accepts them", func(c *trafficRun) {
		c.require(sdk.CapPrefer)
		near, far := startBackend(c, 1), startBackend(c, 2)
		r := c.route()
		for n, preferred := range []string{near.address, c.closed(1)} {
			r = next(r, pool(1, 1, far.address, preferred))
			r.Pools[0].Preferred = []string{r.Pools[0].Endpoints[1].ID}
			c.apply(r)
			for range 30 {
				c.client(r).want(c, n+1)
			}
		}
	}},
	{"switch/weights", "requests follow the weights", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedSplit)
		one, two, none := startBackend(c, 1), startBackend(c, 2), startBackend(c, 3)
		r := next(c.route(), pool(1, 3, one.address), pool(2, 1, two.address), pool(3, 0, none.address))
		cl := c.client(r)
		c.apply(r)
		for range 400 {
			if status, body, err := cl.get(c.Context(), "/"); err != nil || status != http.StatusOK {
				c.Fatalf("GET: %d %q, %v", status, body, err)
			}
		}
		// The expected numbers are 300 and 100. A driver that selects at random is off by more than 60 once in a million
		// runs.
		if n := one.requests.Load(); n < 240 || n > 360 {
			c.Errorf("revision 1 with 3 of 4 parts got %d of 400 requests", n)
		}
		if n := none.requests.Load(); n != 0 {
			c.Errorf("revision 3 with weight 0 got %d requests", n)
		}
	}},
	{
		"preview/header", "the preview header selects a preview pool and no other, and does not reach the instance",
		func(c *trafficRun) {
			c.needsFeature(sdk.UnsupportedSplit)
			blue, green := startBackend(c, 1), startBackend(c, 2)
			r := next(c.route(), pool(1, 1, blue.address), pool(2, 0, green.address))
			r.Pools[1].Preview = true
			cl := c.client(r)
			c.apply(r)
			cl.want(c, 1)
			cl.want(c, 2, sdk.PreviewHeader, "2")
			for _, revision := range []int{1, 9} { // no preview pool, no pool
				status, body, err := cl.get(c.Context(), "/", sdk.PreviewHeader, strconv.Itoa(revision))
				if err != nil || status != http.StatusNotFound {
					c.Errorf("preview of revision %d: %d %q, %v; want 404", revision, status, body, err)
				}
			}
			if n := green.preview.Load(); n != 0 {
				c.Errorf("the header reached the instance %d times", n)
			}
		},
	},
	{
		"switch/under-load", "I8: 50 switches under load fail no request, and each request reaches the right revision",
		func(c *trafficRun) {
			checkSwitches(c)
		},
	},
	{
		"switch/new-requests-follow",
		"I8: after Apply has returned, every new request goes to the new state, on new and on idle connections",
		func(c *trafficRun) {
			backends := []*backend{startBackend(c, 1), startBackend(c, 2)}
			r := next(c.route(), pool(1, 1, backends[0].address))
			idle := c.client(r)
			c.apply(r)
			for n := range 12 {
				idle.want(c, n%2+1)
				revision := (n+1)%2 + 1
				r = next(r, pool(revision, 1, backends[revision-1].address))
				c.apply(r)
				idle.want(c, revision)
				c.client(r).want(c, revision)
				if c.Failed() {
					c.Fatalf("(after switch %d)", n+1)
				}
			}
		},
	},
	{
		"switch/weight-zero",
		"I5: requests in flight continue when their pool gets weight 0, and the pool gets no new ones", func(c *trafficRun) {
			one, two := startBackend(c, 1), startBackend(c, 2)
			r := next(c.route(), pool(1, 1, one.address))
			cl := c.client(r)
			c.apply(r)
			answers := c.slow(cl, one, 1)
			r = next(r, pool(1, 0, one.address), pool(2, 1, two.address))
			c.apply(r)
			for range 5 {
				cl.want(c, 2)
			}
			if e := c.endpoint(r, 0); e.InFlight != 1 || e.State == sdk.EndpointDraining {
				c.Errorf("an endpoint with weight 0 and a request in flight is %+v, want one request in flight and not draining", e)
			}
			close(one.release)
			c.answered(answers)
		},
	},
	{
		"switch/in-flight", "I5: requests in flight continue after a switch, and are reported until they end",
		func(c *trafficRun) {
			checkInFlight(c)
		},
	},
	{"observe/counts", "the data plane counts requests, errors and latency", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedCounts)
		b := startBackend(c, 1)
		r := next(c.route(), pool(1, 1, b.address))
		cl := c.client(r)
		c.apply(r)
		for range 20 {
			cl.want(c, 1)
		}
		c.counts(r, 20, 0)
		e := c.endpoint(r, 0)
		if e.State != sdk.EndpointUp {
			c.Errorf("after 20 successful requests the endpoint is %q, want up", e.State)
		}
		if l := e.Latency; l.Count != 20 || l.P50 <= 0 || !slices.IsSorted([]time.Duration{l.P50, l.P90, l.P99, l.Max}) {
			c.Errorf("after 20 requests the latency is %+v, want their count and 0 < p50 <= p90 <= p99 <= max", l)
		}
	}},
	{
		"switch/survives-restart", "the data plane carries requests while the driver's process is replaced",
		func(c *trafficRun) {
			c.needsReopen()
			b := startBackend(c, 1)
			r := next(c.route(), pool(1, 1, b.address))
			cl := c.client(r)
			c.apply(r)
			cl.want(c, 1)
			c.Driver = c.Reopen(c)
			cl.want(c, 1)
		},
	},
}

// checkSwitches sends requests from several clients while the route switches between two revisions. Each request must
// be answered by a revision that was active during the request.
func checkSwitches(c *trafficRun) {
	backends := []*backend{startBackend(c, 1), startBackend(c, 2)}
	r := next(c.route(), pool(1, 1, backends[0].address))
	cl := c.client(r)
	r.Drain = c.patience()
	c.apply(r)

	// begun is the generation of the latest call of Apply, and applied is that of the latest call that has returned.
	// Even generations have revision 1, because the route begins with generation 2.
	var applied, begun atomic.Uint64
	applied.Store(r.Generation)
	begun.Store(r.Generation)
	revisionOf := func(generation uint64) int { return int(generation%2) + 1 }

	ctx, stop := context.WithCancel(c.Context())
	defer stop()
	var clients sync.WaitGroup
	var sent atomic.Int64
	failures := make(chan string, 1)
	for range 8 {
		clients.Go(func() {
			for ctx.Err() == nil {
				from := applied.Load()
				status, body, err := cl.get(c.Context(), "/")
				to := begun.Load()
				sent.Add(1)
				ok := err == nil && status == http.StatusOK
				if ok && from == to { // no switch during this request: only one revision is correct
					ok = body == fmt.Sprintf("revision %d", revisionOf(from))
				}
				if !ok {
					select {
					case failures <- fmt.Sprintf("between generations %d and %d: %d %q, %v", from, to, status, body, err):
					default:
					}
					return
				}
			}
		})
	}
	for range 50 {
		r.Generation++
		revision := revisionOf(r.Generation)
		r.Pools = []sdk.Pool{pool(revision, 1, backends[revision-1].address)}
		begun.Store(r.Generation)
		c.apply(r)
		applied.Store(r.Generation)
		target := sent.Load() + 8
		eventually(c, c.patience(), "requests between switches", func() bool {
			return sent.Load() >= target || len(failures) > 0
		})
	}
	stop()
	clients.Wait()
	select {
	case failure := <-failures:
		c.Errorf("a request failed %s", failure)
	default:
	}
}

// checkInFlight switches to a new revision while an endpoint of the old one has three requests in flight.
func checkInFlight(c *trafficRun) {
	const busy = 3
	blue, green := startBackend(c, 1), startBackend(c, 2)
	r := next(c.route(), pool(1, 1, blue.address))
	r.Drain = c.patience()
	cl := c.client(r)
	c.apply(r)
	answers := c.slow(cl, blue, busy)
	if e := c.endpoint(r, 0); e.InFlight != busy {
		c.Errorf("with %d open requests, Observe reports %d in flight", busy, e.InFlight)
	}
	r = next(r, pool(2, 1, green.address))
	c.apply(r)
	cl.want(c, 2)
	for left := busy; left > 0; left-- {
		eventually(c, c.soon(), fmt.Sprintf("the old endpoint is draining with %d requests", left), func() bool {
			return c.draining(r.ID, blue.address) == left || len(answers) > 0
		})
		if len(answers) > 0 {
			c.Fatalf("a request in flight was ended by the switch: %s", <-answers)
		}
		blue.releaseOne(c, c.patience())
		c.answered(answers)
	}
	eventually(c, c.soon(), "nothing is draining any more", func() bool { return len(c.observe(r.ID).Draining) == 0 })
}

// slow sends requests that the backend does not answer yet.
func (c *trafficRun) slow(cl *client, b *backend, count int) <-chan string {
	c.Helper()
	return c.openRequests(cl, b, "/slow", count)
}

// openRequests sends requests that the backend does not finish yet, and returns their results.
func (c *trafficRun) openRequests(cl *client, b *backend, path string, count int) <-chan string {
	c.Helper()
	answers := make(chan string, count)
	for range count {
		go func() {
			status, body, err := cl.get(c.Context(), path)
			answers <- fmt.Sprint(status, " ", body, " ", err)
		}()
		b.await(c, c.patience())
	}
	return answers
}

// answered checks that a request in flight at revision 1 gets its answer.
func (c *trafficRun) answered(answers <-chan string) {
	c.Helper()
	select {
	case got := <-answers:
		if got != "200 revision 1 <nil>" {
			c.Errorf("the request in flight got %q, want 200 from revision 1", got)
		}
	case <-time.After(c.patience()):
		c.Fatalf("the request in flight got no answer within %s", c.patience())
	}
}

// draining returns how many requests are in flight at an endpoint that was removed from the route.
func (c *trafficRun) draining(route, address string) int {
	c.Helper()
	o, err := c.Driver.Observe(c.Context(), route)
	if sdk.CodeOf(err) == sdk.CodeNotFound {
		return 0
	}
	if err != nil {
		c.Fatalf("Observe: %v", err)
	}
	for _, e := range o.Draining {
		if e.ID == "i-"+address && e.State == sdk.EndpointDraining {
			return e.InFlight
		}
	}
	return 0
}
