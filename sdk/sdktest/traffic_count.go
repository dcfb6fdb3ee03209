package sdktest

import (
	"io"
	"net/http"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficCounts = []trafficCheck{
	{"observe/errors", "the data plane counts 5xx answers as errors of the endpoint, but not 4xx", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedCounts)
		b := startBackend(c, 1)
		r := next(c.route(), pool(1, 1, b.address))
		cl := c.client(r)
		c.apply(r)
		for _, path := range []string{"/status/500", "/status/503", "/status/404", "/"} {
			if _, _, err := cl.get(c.Context(), path); err != nil {
				c.Fatalf("GET %s: %v", path, err)
			}
		}
		c.counts(r, 4, 2)
	}},
	{"observe/latency", "the latency is the time until the first byte of the answer", checkLatency},
	{"observe/fresh", "a route that works reports no drift and no failure", func(c *trafficRun) {
		r := next(c.route(), pool(1, 1, startBackend(c, 1).address))
		cl := c.client(r)
		c.apply(r)
		cl.want(c, 1)

		o := c.observe(r.ID)
		wantField(c, "ObserveResponse.drift", o.Drift, nil)
		wantField(c, "ObserveResponse.unserved", o.Unserved, 0)
		wantField(c, "EndpointObservation.reason", c.endpoint(r, 0).Reason, "")
	}},
	{"observe/unserved", "the data plane counts the requests that no endpoint gets", func(c *trafficRun) {
		c.require()
		c.needsFeature(sdk.UnsupportedCounts)
		r := next(c.route())
		c.apply(r)
		for range 3 {
			c.ask(insider, r, "a.example/").want(503)
		}

		eventually(c, c.patience(), "ObserveResponse.unserved counts 3 requests to a route without endpoints", func() bool {
			return c.observe(r.ID).Unserved == 3
		})
	}},
	{"latencies/counts", "every answer is counted once, by the time that it took", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedCounts)
		if !c.has(sdk.CapLatencies) {
			c.Skipf("not run: the driver does not declare capability %q", sdk.CapLatencies)
		}
		counter, ok := c.Driver.(sdk.LatencyCounter)
		if !ok {
			c.Fatalf("the driver declares capability %q and does not implement it", sdk.CapLatencies)
		}
		b := startBackend(c, 1)
		r := next(c.route(), pool(1, 1, b.address))
		cl := c.client(r)
		c.apply(r)
		for range 20 {
			cl.want(c, 1)
		}
		c.counts(r, 20, 0)
		all, err := counter.CountLatencies(c.Context(), r.ID)
		if err != nil || len(all) != 1 || all[0].ID != r.Pools[0].Endpoints[0].ID || all[0].Address != b.address {
			c.Fatalf("CountLatencies returns %+v, %v; want the endpoint %s", all, err, b.address)
		}
		total, before, longest := uint64(0), time.Duration(0), c.endpoint(r, 0).Latency.Max
		for _, count := range all[0].Counts {
			if count.UpTo <= before {
				c.Errorf("the latencies are not in ascending order: %v", all[0].Counts)
			}
			total, before = total+count.Requests, count.UpTo
		}
		if total != 20 || before < longest*9/10 || before > longest*6/5+20*time.Microsecond {
			c.Errorf("after 20 requests that took at most %s, the latencies are %v", longest, all[0].Counts)
		}
		if _, err := counter.CountLatencies(c.Context(), newID("unknown")); sdk.CodeOf(err) != sdk.CodeNotFound {
			c.Errorf("CountLatencies of an unknown route returns %v, want %s", err, sdk.CodeNotFound)
		}
	}},
	{"observe/down", "an unreachable endpoint is reported as down, and a reachable one as up", func(c *trafficRun) {
		c.needsFeature(sdk.UnsupportedSplit)
		b := startBackend(c, 1)
		dead := c.closed(1) // a closed port
		r := next(c.route(), pool(1, 1, b.address), pool(2, 0, dead))
		r.Pools[1].Preview = true
		cl := c.client(r)
		c.apply(r)
		eventually(c, c.patience(), "the endpoint that refuses connections is down, and the other one up", func() bool {
			cl.want(c, 1)
			status, body, err := cl.get(c.Context(), "/", sdk.PreviewHeader, "2")
			if err == nil && status < 500 {
				c.Fatalf("GET of an endpoint with a closed port returns %d %q", status, body)
			}
			return c.endpoint(r, 1).State == sdk.EndpointDown && c.endpoint(r, 0).State == sdk.EndpointUp
		})
	}},
	{
		"observe/counters-kept", "Apply does not reset the counters of an endpoint that stays in the route",
		func(c *trafficRun) {
			c.needsFeature(sdk.UnsupportedCounts)
			one, two := startBackend(c, 1), startBackend(c, 2)
			r := next(c.route(), pool(1, 1, one.address))
			cl := c.client(r)
			c.apply(r)
			for range 5 {
				cl.want(c, 1)
			}
			r = next(r, pool(1, 0, one.address), pool(2, 1, two.address))
			c.apply(r)
			cl.want(c, 2)
			c.counts(r, 5, 0)
			r = next(r, pool(1, 1, one.address))
			c.apply(r)
			cl.want(c, 1)
			c.counts(r, 6, 0)
		},
	},
}

// checkLatency sends one request whose answer begins late, and ends much later.
func checkLatency(c *trafficRun) {
	const thinking = 50 * time.Millisecond
	c.require()
	c.needsFeature(sdk.UnsupportedCounts)
	finish := make(chan struct{})
	r := next(c.route(), pool(1, 1, c.serveHTTP(func(w http.ResponseWriter, r *http.Request) {
		<-time.After(thinking)
		_, _ = io.WriteString(w, "first part\n")
		_ = http.NewResponseController(w).Flush() // if it fails, the client gets no answer
		select {
		case <-finish:
		case <-r.Context().Done():
		}
	})))
	c.apply(r)

	began := time.Now()
	answer := c.ask(insider, r, "a.example/").want(http.StatusOK)
	firstByte := time.Since(began)
	<-time.After(3 * firstByte)
	close(finish)
	answer.wantBody("first part\n")

	// A data plane may round the times to the steps of a histogram.
	c.counts(r, 1, 0)
	if got := c.endpoint(r, 0).Latency.Max; got < thinking/2 || got > firstByte*5/2 {
		c.Errorf("Latency.max is %s for an answer that has begun after %s, and ended after more than %s",
			got, firstByte, 4*firstByte)
	}
}

// counts checks the numbers of requests and errors of the first endpoint. It waits for them, because a client may have
// its answer before the data plane has counted it.
func (c *trafficRun) counts(r sdk.Route, requests, failed uint64) {
	c.Helper()
	var e sdk.EndpointObservation
	for end := time.Now().Add(c.soon()); time.Now().Before(end); {
		e = c.endpoint(r, 0)
		if e.Requests == requests && e.Errors == failed && e.InFlight == 0 {
			return
		}
		wait := time.NewTimer(10 * time.Millisecond)
		<-wait.C
	}
	c.Errorf("the endpoint has %d requests, %d errors and %d in flight, want %d, %d and none",
		e.Requests, e.Errors, e.InFlight, requests, failed)
}

// endpoint returns the state of the only endpoint of the nth pool.
func (c *trafficRun) endpoint(r sdk.Route, n int) sdk.EndpointObservation {
	c.Helper()
	o := c.observe(r.ID)
	for _, p := range o.Pools {
		if p.Revision == r.Pools[n].Revision && len(p.Endpoints) == 1 {
			return p.Endpoints[0]
		}
	}
	c.Fatalf("Observe returns %+v, want one endpoint of revision %d", o.Pools, r.Pools[n].Revision)
	return sdk.EndpointObservation{}
}
