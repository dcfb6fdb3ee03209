package proxy_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
)

// setPatience sets connect_patience for new connections.
func (r *rig) setPatience(d time.Duration) {
	r.t.Helper()
	req := configure(r.dir)
	req.Config = []byte(`{"connect_patience":"` + d.String() + `"}`)
	if err := r.driver.Configure(context.Background(), req); err != nil {
		r.t.Fatal(err)
	}
}

// listenLater starts a server at an address after a delay.
func listenLater(t *testing.T, address string, after time.Duration, h http.HandlerFunc) {
	server := &http.Server{Handler: h, ReadHeaderTimeout: parsePatience}
	opened := make(chan struct{})
	time.AfterFunc(after, func() {
		defer close(opened)
		ln, err := net.Listen("tcp", address)
		if err != nil {
			t.Error(err)
			return
		}
		go func() { _ = server.Serve(ln) }()
	})
	t.Cleanup(func() {
		<-opened
		_ = server.Close()
	})
}

// sendRequests sends n concurrent requests with different bodies, and returns the number of answers by status. A
// request with a chunked body cannot be repeated.
func (r *rig) sendRequests(c *http.Client, n int) map[int]int {
	var mu sync.Mutex
	statuses := make(map[int]int)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			method, body := http.MethodPost, io.Reader(nil)
			switch i % 3 {
			case 0:
				method = http.MethodGet
			case 1:
				body = strings.NewReader("sized")
			case 2:
				body = io.MultiReader(strings.NewReader("chunked"))
			}
			req, _ := http.NewRequest(method, r.url("/"), body)
			resp, err := c.Do(req)
			status := 0
			if err == nil {
				status = resp.StatusCode
				_, err = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
			if err != nil {
				r.t.Error(err)
			}
			mu.Lock()
			statuses[status]++
			mu.Unlock()
		})
	}
	wg.Wait()
	return statuses
}

func TestRequestsWaitForEndpoint(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.setPatience(parsePatience) // long enough for slow machines
		first, second := sdktest.FreeAddress(t), sdktest.FreeAddress(t)
		r.apply(pool(1, first, second))
		var received atomic.Int64
		began := time.Now()
		listenLater(t, first, 300*time.Millisecond, func(_ http.ResponseWriter, req *http.Request) {
			received.Add(1)
			if data, err := io.ReadAll(req.Body); err != nil ||
				req.Method == http.MethodPost && req.ContentLength < 0 && string(data) != "chunked" {
				t.Errorf("received %q, %v", data, err)
			}
		})
		if got := r.sendRequests(c, 60); got[http.StatusOK] != 60 || received.Load() != 60 {
			t.Errorf("answers by status: %v; %d received", got, received.Load())
		}
		if took := time.Since(began); took < 300*time.Millisecond {
			t.Errorf("answered after %s, before the endpoint was there", took)
		}
	})
}

func TestPatienceEnds(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.setPatience(300 * time.Millisecond)
		r.apply(pool(1, need.ClosedPort(t), need.ClosedPort(t)))
		began := time.Now()
		if got := r.sendRequests(c, 30); got[http.StatusServiceUnavailable] != 30 {
			t.Errorf("answers by status: %v", got)
		}
		if took := time.Since(began); took < 300*time.Millisecond {
			t.Errorf("gave up after %s", took)
		}
		seen := r.observe()
		counted := seen.Unserved
		for _, e := range seen.Pools[0].Endpoints {
			counted += e.Requests
			if e.Errors != e.Requests || e.State != sdk.EndpointDown || e.InFlight != 0 {
				t.Errorf("observed %+v", e)
			}
		}
		if counted != 30 {
			t.Errorf("30 requests count as %d", counted)
		}
	})
}

func TestNoPatience(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.setPatience(0)
		address := sdktest.FreeAddress(t)
		r.apply(pool(1, address))
		if got := r.sendRequests(c, 3); got[http.StatusServiceUnavailable] != 3 {
			t.Errorf("answers by status: %v", got)
		}
		if e := r.endpoint(); e.Errors != 3 {
			t.Errorf("three requests were tried %d times", e.Errors)
		}
		// A request to an empty pool does not wait.
		r.setPatience(time.Minute)
		r.apply(pool(1))
		if got := r.sendRequests(c, 3); got[http.StatusServiceUnavailable] != 3 {
			t.Errorf("without endpoints: %v", got)
		}
	})
}

// countWaiting returns how many requests of this process wait for an endpoint. Its caller must not be a parallel test.
func countWaiting() int {
	stacks := make([]byte, 4<<20)
	return strings.Count(string(stacks[:runtime.Stack(stacks, true)]), ").connectPatiently(")
}

// Waiting requests go to the new revision after a switch. They count as in flight at no endpoint.
func TestWaitingRequestsFollowSwitch(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.setPatience(time.Minute)
		r.apply(pool(1, need.ClosedPort(t)))
		answers := make(chan map[int]int, 1)
		go func() { answers <- r.sendRequests(c, 9) }()
		waittest.Until(t, "all have tried", func() bool { return countWaiting() >= 9 })
		// A waiting request is in flight only while it dials.
		waittest.Until(t, "none is in flight", func() bool { return r.endpoint().InFlight == 0 })
		r.apply(pool(2, backend(t, ok)))
		if got := <-answers; got[http.StatusOK] != 9 {
			t.Errorf("answers by status: %v", got)
		}
	})
}

func TestClientsDisconnectWhileWaiting(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.setPatience(time.Minute)
		r.apply(pool(1))
		r.sendRequests(c, 1) // starts the goroutines that live as long as the listener
		c.CloseIdleConnections()
		before := runtime.NumGoroutine()
		r.apply(pool(1, need.ClosedPort(t)))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				req, _ := http.NewRequestWithContext(ctx, http.MethodGet, r.url("/"), nil)
				resp, err := c.Do(req)
				if err == nil {
					_ = resp.Body.Close()
					t.Errorf("answered %s", resp.Status)
				}
			})
		}
		waittest.Until(t, "all wait", func() bool { return countWaiting() >= 50 })
		cancel()
		wg.Wait()
		waittest.Until(t, "each counts as one error", func() bool { return r.endpoint().Errors == 50 })
		waittest.Until(t, "no goroutine is left", func() bool {
			c.CloseIdleConnections()
			return runtime.NumGoroutine() <= before
		})
	})
}

func TestPatienceOfTCP(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.setPatience(parsePatience)
	r.route.Protocol = sdk.ProtocolTCP
	address := sdktest.FreeAddress(t)
	r.apply(pool(1, address))
	listenLater(t, address, 300*time.Millisecond, ok)
	if got := r.raw("GET / HTTP/1.0\r\n\r\n"); !strings.HasSuffix(got, "ok") {
		t.Errorf("answered %q", got)
	}
}
