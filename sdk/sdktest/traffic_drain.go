package sdktest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/instarhq/instar/sdk"
)

// trafficDrains has the checks of how long requests in flight last: for all of Route.drain, and no longer.
var trafficDrains = []trafficCheck{
	{
		"switch/whole-drain", "I5: requests in flight have all of their drain time, also if calls are repeated",
		checkWholeDrain,
	},
	{
		"switch/drain-deadline", "requests on a removed endpoint end after Drain, which a later Apply does not extend",
		checkDrainDeadline,
	},
}

// busyRoute is a route with open requests at the endpoint of revision 1.
type busyRoute struct {
	sdk.Route
	old    *backend
	plain  <-chan string // the result of a request that waits for its answer
	stream <-chan string // the result of a request whose answer has begun
	socket *connection   // an upgraded connection
	err    error         // why the upgraded connection has ended
}

// startBusy applies a new route, and opens requests that last until finish.
func (c *trafficRun) startBusy(drain time.Duration) *busyRoute {
	c.Helper()
	b := &busyRoute{old: startBackend(c, 1)}
	b.Route = next(c.route(), pool(1, 1, b.old.address))
	b.Drain = drain
	c.apply(b.Route)
	c.openAll(b)
	return b
}

// openAll opens one request of each kind. Earlier ones stay open, but are not judged any more.
func (c *trafficRun) openAll(b *busyRoute) {
	c.Helper()
	cl := c.client(b.Route)
	cl.http.Timeout = 0 // the check ends the requests
	b.plain = c.openRequests(cl, b.old, "/slow", 1)
	b.stream = c.openRequests(cl, b.old, "/parts", 1)
	b.socket = c.upgrade(b.Route)
}

// ping keeps the upgraded connection in use, because a data plane may close an idle one.
func (b *busyRoute) ping(limit time.Duration) {
	if b.err != nil {
		return
	}
	b.err = b.socket.conn.SetDeadline(time.Now().Add(limit))
	if b.err == nil {
		_, b.err = io.WriteString(b.socket.conn, "ping\n")
	}
	if b.err == nil {
		_, b.err = b.socket.reader.ReadString('\n')
	}
}

// finish answers the open requests. It returns what the client has got for each one that has failed.
func (b *busyRoute) finish(limit time.Duration) (failures map[string]string) {
	failures = map[string]string{}
	b.ping(limit)
	if b.err != nil {
		failures["an upgraded connection"] = b.err.Error()
	}
	b.socket.close()

	close(b.old.release)
	for _, request := range []struct {
		name, want string
		result     <-chan string
	}{
		{"a request without an answer", "200 revision 1 <nil>", b.plain},
		{"a streamed answer", "200 first part\nrevision 1 <nil>", b.stream},
	} {
		got := "no answer"
		select {
		case got = <-request.result:
		case <-time.After(limit):
		}
		if got != request.want {
			failures[request.name] = got
		}
	}
	return failures
}

// checkWholeDrain changes several busy routes, each in another way, and then waits once for all of them.
func checkWholeDrain(c *trafficRun) {
	c.require()
	drain := c.endurance() + 10*c.patience()
	steady := c.startBusy(drain)
	switched := c.startBusy(drain)
	weightless := c.startBusy(drain)
	removed := c.startBusy(drain)
	returned := c.startBusy(c.endurance() / 2)
	newer := pool(2, 1, startBackend(c, 2).address)
	changed := map[string]*busyRoute{
		"its endpoint was removed": switched, "its pool got the weight 0": weightless, "its route was removed": removed,
		"a rollback to its endpoint, whose earlier requests were draining": returned,
	}

	switched.Route = next(switched.Route, newer)
	weightless.Route = next(weightless.Route, pool(1, 0, weightless.old.address), newer)
	for range 2 {
		c.apply(switched.Route)
		c.apply(weightless.Route)
	}
	c.apply(next(switched.Route, newer))
	c.leaveAndReturn(returned, newer)

	c.configureAgain(steady)
	removals := make(chan error, 2) // a driver may wait in Remove until the route is drained
	for range cap(removals) {
		go func() { removals <- c.Driver.Remove(c.Context(), removed.ID, removed.Generation+1, drain) }()
	}

	for end := time.Now().Add(c.endurance()); time.Now().Before(end); <-time.After(c.aWhile() / 20) {
		for _, b := range []*busyRoute{steady, switched, weightless, removed, returned} {
			b.ping(c.patience())
		}
	}

	c.judgeDrains(steady, changed)
	for range cap(removals) {
		err := within(c, c.patience(), "Remove of a drained route", func(context.Context) error { return <-removals })
		if err != nil {
			c.Errorf("Remove: %v", err)
		}
	}
}

// leaveAndReturn switches a route to another pool and back, as in a rollback. It then opens new requests, to which the
// deadline of the earlier ones does not apply.
func (c *trafficRun) leaveAndReturn(b *busyRoute, other sdk.Pool) {
	c.Helper()
	own := b.Pools
	b.Route = next(b.Route, other)
	c.apply(b.Route)
	b.Route = next(b.Route, own...)
	c.apply(b.Route)
	c.openAll(b)
}

// configureAgain does what the daemon does whenever it connects.
func (c *trafficRun) configureAgain(b *busyRoute) {
	c.Helper()
	before := len(b.plain) + len(b.stream)
	if err := c.Driver.Configure(c.Context(), c.Configure); err != nil {
		c.Fatalf("Configure with the same request: %v", err)
	}
	throughout(c, c.aWhile()/40, "requests in flight continue after Configure with the same request", func() bool {
		return len(b.plain)+len(b.stream) == before
	})
}

// judgeDrains reports the requests that a change has ended. A data plane may have a time limit for all requests, which
// shows at the steady route, too.
func (c *trafficRun) judgeDrains(steady *busyRoute, changed map[string]*busyRoute) {
	c.Helper()
	limited := steady.finish(c.patience())
	if len(limited) == 3 {
		c.Fatalf("all requests on a route that has not changed have ended within %s: %q; calls for other "+
			"routes must not end them", c.endurance(), limited)
	}

	for change, b := range changed {
		for request, got := range b.finish(c.patience()) {
			if limited[request] == "" {
				c.Errorf("%s has ended within %s after %s: %q; only the drain time of the call may end it",
					request, c.endurance(), change, got)
			}
		}
	}
}

func checkDrainDeadline(c *trafficRun) {
	c.require()
	old := startBackend(c, 1)
	r := next(c.route(), pool(1, 1, old.address))
	r.Drain = 300 * time.Millisecond
	c.apply(r)
	client := c.dial(r)
	client.send("POST /slow HTTP/1.1\r\nHost: conformance.example\r\nContent-Length: 0\r\n\r\n")
	old.await(c, c.patience())

	ended := make(chan error, 1)
	go func() { ended <- awaitCut(client.reader) }()
	newer := startBackend(c, 2)
	close(newer.release) // it would answer a repeated request at once
	eventually(c, c.boundedPatience(), "a request on a removed endpoint ends after a Route.drain of 300ms", func() bool {
		r = next(r, pool(2, 1, newer.address))
		c.apply(r)
		<-time.After(r.Drain / 6)
		return len(ended) > 0
	})
	if err := <-ended; err != nil {
		c.Errorf("a POST at the drain deadline of its endpoint: %v", err)
	}

	if c.has(sdk.CapTCP) {
		c.checkTCPDeadline()
	}
}

// awaitCut returns nil when the connection is closed, or has an answer with an error.
func awaitCut(from *bufio.Reader) error {
	answer, err := http.ReadResponse(from, nil) //nolint:bodyclose // the connection is closed
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	if err == nil && answer.StatusCode < http.StatusBadRequest {
		return fmt.Errorf("it has status %d: %s", answer.StatusCode, neverRepeat)
	}
	return nil
}

func (c *trafficRun) checkTCPDeadline() {
	r := next(c.route(), pool(1, 1, startEcho(c, 1)))
	r.Protocol, r.Drain = sdk.ProtocolTCP, 100*time.Millisecond
	c.apply(r)
	client := c.dial(r)
	client.echoes("before the switch", 1)

	c.apply(next(r, pool(2, 1, startEcho(c, 2))))
	if _, err := io.ReadAll(client.reader); os.IsTimeout(err) {
		c.Errorf("a TCP connection is still open: close those of a removed endpoint after Route.drain")
	}
}
