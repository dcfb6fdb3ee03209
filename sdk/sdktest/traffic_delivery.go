package sdktest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/instarhq/instar/sdk"
)

// trafficDelivery has the checks that each request reaches one endpoint, and that its client learns the true result.
var trafficDelivery = []trafficCheck{
	{"request/at-most-once", "a POST or PATCH that an endpoint has got is never sent again", checkAtMostOnce},
	{"request/broken-answer", "an answer that its endpoint breaks off does not look complete", checkBrokenAnswer},
	{"request/methods", "every method keeps its body, and every answer all of its cookies", checkMethods},
	{"switch/empty-pool", "a pool without endpoints gets no share of the requests", checkEmptyPool},
	{"switch/endpoints", "every endpoint of a pool gets requests until it is removed", checkEndpoints},
}

const neverRepeat = "never send a request again that an endpoint may have got, because it may be an order"

// shop is an endpoint that counts how often it gets each order. The query of a request has the order's id, and how the
// shop reacts: with a status, or by "closing", "garbling" or "breaking-off".
type shop struct {
	mu     sync.Mutex
	orders map[string]int
}

// ServeHTTP reacts only after it has read the whole request.
func (s *shop) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if _, err := io.Copy(io.Discard, r.Body); err != nil || r.URL.Path != "/order" {
		return
	}
	s.mu.Lock()
	s.orders[r.URL.Query().Get("id")]++
	s.mu.Unlock()

	reaction := r.URL.Query().Get("reaction")
	if status, err := strconv.Atoi(reaction); err == nil {
		w.WriteHeader(status)
		return
	}
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler) // closes the connection, too
	}
	_, _ = io.WriteString(conn, brokenAnswers[reaction]) // the client of the check finds out
	_ = conn.Close()
}

var brokenAnswers = map[string]string{
	"garbling":     "no HTTP\r\n\r\n",
	"breaking-off": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nfirst\r\n",
}

func (s *shop) count(order string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.orders[order]
}

// openShop applies a route with two endpoints of one shop.
func (c *trafficRun) openShop() (sdk.Route, *shop) {
	c.Helper()
	c.require()
	s := &shop{orders: map[string]int{}}
	r := next(c.route(), pool(1, 1, c.serveHTTP(s.ServeHTTP), c.serveHTTP(s.ServeHTTP)))
	c.apply(r)
	return r, s
}

// receipt is what a client has got for an order.
type receipt struct {
	order      string
	status     int  // 0: no answer
	isComplete bool // the answer has a length or a last chunk, and has arrived up to there
}

// order sends orders until one arrives, because a data plane may avoid an endpoint for some time after a failure. It
// does not use an HTTP client, which might repeat a request itself.
func (c *trafficRun) order(r sdk.Route, s *shop, method, body, reaction string) (got receipt) {
	c.Helper()
	eventually(c, c.patience(), "a "+method+" reaches an endpoint", func() bool {
		got = receipt{order: newID("order")}
		conn := c.connectFrom(insider, r, fmt.Sprintf(
			"%s /order?id=%s&reaction=%s HTTP/1.1\r\nHost: shop.example\r\nContent-Length: %d\r\n\r\n%s",
			method, got.order, reaction, len(body), body))
		defer func() { _ = conn.Close() }() // the answer was read

		answer, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the connection is closed
		if err == nil {
			_, err = io.Copy(io.Discard, answer.Body)
			hasEnd := answer.ContentLength >= 0 || len(answer.TransferEncoding) > 0
			got.status, got.isComplete = answer.StatusCode, err == nil && hasEnd
		}
		return s.count(got.order) > 0
	})
	return got
}

func checkAtMostOnce(c *trafficRun) {
	r, s := c.openShop()
	sent := map[string]string{} // what has happened to each order
	for _, reaction := range []string{"200", "429", "500", "502", "503", "504", "closing", "garbling", "breaking-off"} {
		for _, request := range [][2]string{{"POST", "one book"}, {"POST", ""}, {"PATCH", "two books"}} {
			method, body := request[0], request[1]
			got := c.order(r, s, method, body, reaction)
			sent[got.order] = fmt.Sprintf("a %s of %d bytes to which the endpoint reacts with %s", method, len(body), reaction)
			if status, err := strconv.Atoi(reaction); err == nil && got.status != status {
				c.Errorf("%s: the client gets status %d", sent[got.order], got.status)
			}

			// Many data planes repeat only what fails on a kept connection, so the next order should find one.
			for range 2 {
				c.order(r, s, "GET", "", "200")
			}
		}
	}

	for order, what := range sent {
		if n := s.count(order); n > 1 {
			c.Fatalf("%s has arrived %d times: %s", what, n, neverRepeat)
		}
	}
}

func checkBrokenAnswer(c *trafficRun) {
	r, s := c.openShop()
	for _, reaction := range []string{"breaking-off", "closing", "garbling"} {
		got := c.order(r, s, "POST", "one book", reaction)
		isSuccess := got.status > 0 && got.status < http.StatusBadRequest
		if isSuccess && got.isComplete {
			c.Errorf("after the endpoint's reaction %q the client has a complete answer with status %d: "+
				"answer 502, or close the connection before the end of the answer", reaction, got.status)
		}
	}
}

func checkMethods(c *trafficRun) {
	cookies := []string{"session=1; Path=/", "basket=2; Expires=Fri, 01 Jan 2100 00:00:00 GMT"}
	r := next(c.route(), pool(1, 1, c.serveHTTP(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client compares it
		w.Header().Set("Got", r.Method+" "+string(body))
		w.Header()["Set-Cookie"] = cookies
	})))
	cl := c.client(r)
	c.apply(r)

	for method, body := range map[string]string{"PUT": "all", "PATCH": "some", "DELETE": "", "OPTIONS": "", "HEAD": ""} {
		request, err := http.NewRequestWithContext(c.Context(), method, cl.base+"/basket", strings.NewReader(body))
		if err != nil {
			c.Fatalf("%v", err)
		}
		answer, err := cl.http.Do(request)
		if err != nil {
			c.Fatalf("%s: %v", method, err)
		}
		_ = answer.Body.Close() // it is empty

		wantField(c, "the method and body at the endpoint", answer.Header.Get("Got"), strings.TrimSpace(method+" "+body))
		got := answer.Header.Values("Set-Cookie")
		if !slices.Contains(got, cookies[0]) || !slices.Contains(got, cookies[1]) {
			c.Fatalf("the answer has the cookies %q, want %q, each in a header of its own", got, cookies)
		}
	}
}

// checkEmptyPool is a canary whose only instance has failed.
func checkEmptyPool(c *trafficRun) {
	c.needsFeature(sdk.UnsupportedSplit)
	r := next(c.route(), pool(1, 1, startBackend(c, 1).address), pool(2, 3))
	cl := c.client(r)
	c.apply(r)
	for range 20 {
		cl.want(c, 1)
		if c.Failed() {
			c.Fatalf("a pool with a weight but without endpoints must not get requests")
		}
	}
}

func checkEndpoints(c *trafficRun) {
	one := startBackend(c, 1)
	two := startBackend(c, 2)
	three := startBackend(c, 3)
	r := next(c.route(), pool(1, 1, one.address, two.address))
	cl := c.client(r)
	c.apply(r)
	c.awaitServed(cl, one)
	c.awaitServed(cl, two)

	// A replacement keeps the revision and the number of endpoints.
	r = next(r, pool(1, 1, two.address, three.address))
	c.apply(r)
	c.awaitServed(cl, three)

	r = next(r, pool(1, 1, three.address))
	c.apply(r)
	for range 20 {
		cl.want(c, 3)
		if c.Failed() {
			c.Fatalf("an endpoint that was removed from its pool still gets requests")
		}
	}
}

// awaitServed sends requests until one reaches a backend. They stay open, because a data plane may use the first
// endpoint that is idle.
func (c *trafficRun) awaitServed(cl *client, b *backend) {
	c.Helper()
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel() // ends the requests
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, cl.base+"/parts", nil)
	if err != nil {
		c.Fatalf("%v", err)
	}

	for range cap(b.arrived) / 2 {
		answer, err := cl.http.Do(request) //nolint:bodyclose // cancel closes it
		if err != nil || answer.StatusCode != http.StatusOK {
			c.Fatalf("GET: %+v, %v", answer, err)
		}
		if b.requests.Load() > 0 {
			return
		}
	}
	c.Fatalf("an endpoint of a pool with two has got none of %d concurrent requests", cap(b.arrived)/2)
}
