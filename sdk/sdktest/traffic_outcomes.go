package sdktest

import (
	"context"
	"net/http"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficOutcomes = []trafficCheck{
	{"outcomes/answers", "each answer is counted once, by its status", func(c *trafficRun) {
		r, _ := c.routeWithOutcomes()
		cl := c.client(r)
		for _, path := range []string{"/", "/", "/status/204", "/status/404", "/status/401", "/status/500"} {
			if _, _, err := cl.get(c.Context(), path); err != nil {
				c.Fatalf("GET %s: %v", path, err)
			}
		}
		c.awaitOutcomes(r, "3 served, 2 declined and 1 failed", func(o sdk.Outcomes) bool {
			return o == sdk.Outcomes{Served: 3, Declined: 2, Failed: 1}
		})
	}},
	{"outcomes/open", "an open request waits until its answer begins, and is served from then on", checkOpenOutcomes},
	{"outcomes/clients-leave", "a request whose client has left is counted, and not as served", checkClientsLeave},
	{"outcomes/own", "the data plane counts the outcomes of requests that no endpoint gets", func(c *trafficRun) {
		c.require(sdk.CapOutcomes)
		r := next(c.route())
		c.apply(r)
		for range 3 {
			c.ask(insider, r, "a.example/").want(http.StatusServiceUnavailable)
		}

		eventually(c, c.patience(), "ObserveResponse.outcomes has 3 failed requests", func() bool {
			own := c.observe(r.ID).Outcomes
			return own != nil && *own == sdk.Outcomes{Failed: 3}
		})
	}},
}

func checkOpenOutcomes(c *trafficRun) {
	r, b := c.routeWithOutcomes()
	cl := c.client(r)
	ended := make(chan error, 2)
	for _, path := range []string{"/slow", "/parts"} {
		go func() {
			_, _, err := cl.get(c.Context(), path)
			ended <- err
		}()
		b.await(c, c.patience())
	}
	c.awaitOutcomes(r, "1 served and 1 waiting", func(o sdk.Outcomes) bool {
		o.Recent = 0
		return o == sdk.Outcomes{Served: 1, Waiting: 1}
	})

	close(b.release)
	for range 2 {
		if err := <-ended; err != nil {
			c.Fatalf("a slow request: %v", err)
		}
	}
	c.awaitOutcomes(r, "2 served", func(o sdk.Outcomes) bool { return o == sdk.Outcomes{Served: 2} })
}

func checkClientsLeave(c *trafficRun) {
	r, b := c.routeWithOutcomes()
	cl := c.client(r)
	send := func() (leave context.CancelFunc) {
		ctx, leave := context.WithCancel(c.Context())
		go func() { _, _, _ = cl.get(ctx, "/slow") }() // it gets no answer
		b.await(c, c.patience())
		return leave
	}

	leave := send()
	defer leave()
	<-time.After(sdk.AbandonAfter)
	c.awaitOutcomes(r, "1 waiting, which is not recent", func(o sdk.Outcomes) bool {
		return o == sdk.Outcomes{Waiting: 1}
	})
	leave()

	sent := time.Now()
	send()()
	mostAbandoned := uint64(1)
	if time.Since(sent) > sdk.AbandonAfter/2 { // on a busy machine, this client may have waited for long, too
		mostAbandoned = 2
	}

	// A data plane need not notice that a client has left. Then the request waits until its timeout.
	noticedBy := time.Now().Add(5 * sdk.AbandonAfter)
	c.awaitOutcomes(r, "2 without an answer, of which at most 1 is abandoned", func(o sdk.Outcomes) bool {
		isSettled := o.Waiting == 0 || time.Now().After(noticedBy)
		areUnanswered := o.Total() == 2 && o.Served+o.Declined == 0
		return isSettled && areUnanswered && o.Abandoned <= mostAbandoned
	})
}

func (c *trafficRun) routeWithOutcomes() (sdk.Route, *backend) {
	c.Helper()
	c.require(sdk.CapOutcomes)
	b := startBackend(c, 1)
	r := next(c.route(), pool(1, 1, b.address))
	c.apply(r)
	return r, b
}

// awaitOutcomes waits until the outcomes at the first endpoint are as described.
func (c *trafficRun) awaitOutcomes(r sdk.Route, want string, isWanted func(sdk.Outcomes) bool) {
	c.Helper()
	var got *sdk.Outcomes
	for end := time.Now().Add(c.patience()); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		got = c.endpoint(r, 0).Outcomes
		if got != nil && isWanted(*got) {
			return
		}
	}
	c.Fatalf("EndpointObservation.outcomes is %+v, want %s", got, want)
}
