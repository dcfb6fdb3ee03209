package sdktest

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/sdk"
)

var trafficHold = []trafficCheck{
	{"hold/unsupported", "Hold and Release are Unsupported without the capability", func(c *trafficRun) {
		if c.has(sdk.CapHold) {
			c.Skipf("not run: the driver declares capability %q", sdk.CapHold)
		}
		r := next(c.route(), pool(1, 1, c.closed(1)))
		c.apply(r)
		wantCode(c, c.Driver.Hold(c.Context(), r.ID, sdk.HoldLimits{}), sdk.CodeUnsupported, "Hold")
		wantCode(c, c.Driver.Release(c.Context(), r.ID), sdk.CodeUnsupported, "Release")
	}},
	{"hold/unknown-route", "Hold of an unknown route is NotFound", func(c *trafficRun) {
		c.needsHold()
		wantCode(c, c.Driver.Hold(c.Context(), newID("unknown"), sdk.HoldLimits{}), sdk.CodeNotFound,
			"Hold of an unknown route")
	}},
	{"hold/release", "after Release, held requests go to the current pools", func(c *trafficRun) {
		c.needsHold()
		blue, green := startBackend(c, 1), startBackend(c, 2)
		r := next(c.route(), pool(1, 1, blue.address))
		cl := c.client(r)
		c.apply(r)
		c.hold(r, sdk.HoldLimits{Requests: 10, Timeout: c.patience()})
		const waiting = 4
		answers := make(chan string, waiting)
		for range waiting {
			go func() {
				status, body, err := cl.get(c.Context(), "/")
				answers <- fmt.Sprint(status, " ", body, " ", err)
			}()
		}
		eventually(c, c.patience(), "four requests are held", func() bool {
			return c.observe(r.ID).Held == waiting || len(answers) > 0
		})
		r = next(r, pool(2, 1, green.address))
		c.apply(r)
		if len(answers) > 0 {
			c.Fatalf("a held request was answered before Release: %s", <-answers)
		}
		c.release(r, "Release")
		for range waiting {
			if got := <-answers; got != "200 revision 2 <nil>" {
				c.Errorf("a held request got %q, want 200 from revision 2", got)
			}
		}
	}},
	{"hold/limit", "requests above the limit of a hold get 503", func(c *trafficRun) {
		c.needsHold()
		b := startBackend(c, 1)
		r := next(c.route(), pool(1, 1, b.address))
		cl := c.client(r)
		c.apply(r)
		c.hold(r, sdk.HoldLimits{Requests: 1, Timeout: c.patience()})
		first := make(chan int, 1)
		go func() {
			status, _, _ := cl.get(c.Context(), "/")
			first <- status
		}()
		eventually(c, c.patience(), "one request is held", func() bool { return c.observe(r.ID).Held == 1 })
		if status, body, err := cl.get(c.Context(), "/"); err != nil || status != 503 {
			c.Errorf("the request above the limit got %d %q, %v; want 503", status, body, err)
		}
		c.release(r, "Release")
		if status := <-first; status != 200 {
			c.Errorf("the held request got %d, want 200", status)
		}
	}},
	{"hold/timeout", "a hold ends after its timeout", func(c *trafficRun) {
		c.needsHold()
		b := startBackend(c, 1)
		r := next(c.route(), pool(1, 1, b.address))
		cl := c.client(r)
		c.apply(r)
		c.hold(r, sdk.HoldLimits{Timeout: 300 * time.Millisecond})

		// The limit is below the default of 10 seconds, unless the machine is busy.
		ctx, cancel := context.WithTimeout(c.Context(), 4*c.soon())
		defer cancel()
		eventually(c, 4*c.soon(), "the route answers again after a HoldRequest.timeout of 300ms", func() bool {
			status, _, err := cl.get(ctx, "/")
			return err == nil && status == 200
		})
	}},
	{"hold/repeated", "a second Hold replaces the limits, and Release is idempotent", checkHoldRepeated},
	{"hold/default-timeout", "a hold without a timeout lasts 10 seconds", checkHoldDefault},
}

func checkHoldRepeated(c *trafficRun) {
	c.needsHold()
	b := startBackend(c, 1)
	r := next(c.route(), pool(1, 1, b.address))
	cl := c.client(r)
	c.apply(r)
	c.release(r, "Release of a route that is not held")

	// The first timeout passes during the check, and must not end the second hold.
	short := c.aWhile() / 10
	c.hold(r, sdk.HoldLimits{Timeout: short})
	c.hold(r, sdk.HoldLimits{Timeout: c.patience()})
	answers := make(chan string, 1)
	go func() {
		status, body, err := cl.get(c.Context(), "/")
		answers <- fmt.Sprint(status, " ", body, " ", err)
	}()
	isHeld := func() bool { return len(answers) == 0 }
	eventually(c, c.patience(), "one request is held", func() bool { return c.observe(r.ID).Held == 1 || !isHeld() })
	throughout(c, short*3/2, "a second Hold with a longer timeout holds the request", isHeld)

	c.hold(r, sdk.HoldLimits{Requests: 1, Timeout: c.patience()})
	ctx, cancel := context.WithTimeout(c.Context(), c.patience()/2)
	defer cancel()
	if status, _, err := cl.get(ctx, "/"); status != 503 || !isHeld() {
		c.Fatalf("after a Hold with a limit of 1, the second request gets %d, %v; want 503, and the first one still held",
			status, err)
	}

	c.release(r, "Release")
	c.release(r, "a repeated Release")
	c.answered(answers)
	wantField(c, "the number of times that a held request arrives", b.requests.Load(), 1)
}

func checkHoldDefault(c *trafficRun) {
	const timeout = 10 * time.Second
	c.needsHold()
	c.needsEndurance(c)
	r := next(c.route(), pool(1, 1, startBackend(c, 1).address))
	cl := c.client(r)
	cl.http.Timeout = timeout + 4*c.soon()
	c.apply(r)

	began := time.Now()
	c.hold(r, sdk.HoldLimits{})
	_, _, err := cl.get(c.Context(), "/") // at the timeout it may be forwarded or refused
	if took := time.Since(began); err != nil || took < timeout*9/10 {
		c.Errorf("without HoldRequest.timeout, a held request has ended after %s, %v; want an answer after %s",
			took, err, timeout)
	}
}

func (c *trafficRun) release(r sdk.Route, what string) {
	c.Helper()
	if err := c.Driver.Release(c.Context(), r.ID); err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

func (c *trafficRun) needsHold() {
	c.Helper()
	if !c.has(sdk.CapHold) {
		c.Skipf("not run: the driver does not declare capability %q", sdk.CapHold)
	}
}

func (c *trafficRun) hold(r sdk.Route, limits sdk.HoldLimits) {
	c.Helper()
	if err := c.Driver.Hold(c.Context(), r.ID, limits); err != nil {
		c.Fatalf("Hold: %v", err)
	}
}
