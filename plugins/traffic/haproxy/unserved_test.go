package haproxy_test

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// Each request that HAProxy itself fails counts once: at its endpoint, or else at the route.
func TestOwnFailuresAreCounted(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	d := b.driver()
	crashes := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer crashes.Close()
	resets := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			err = errors.Join(conn.(*net.TCPConn).SetLinger(0), conn.Close())
		}
		if err != nil {
			t.Error(err)
		}
	}))
	defer resets.Close()

	const requests = 3
	for name, c := range map[string]struct {
		change           func(*sdk.Route)
		unserved, errors uint64
	}{
		"empty":       {func(*sdk.Route) {}, requests, 0},
		"tcp":         {func(r *sdk.Route) { r.Protocol = sdk.ProtocolTCP }, requests, 0},
		"filtered":    {func(r *sdk.Route) { r.Filters = &sdk.Filters{Compress: true} }, requests, 0},
		"maintenance": {func(r *sdk.Route) { r.Filters = &sdk.Filters{Maintenance: true} }, 0, 0},
		"crash":       {func(r *sdk.Route) { r.Pools[0] = pool(1, 1, crashes.Listener.Addr().String()) }, 0, requests},
		"reset":       {func(r *sdk.Route) { r.Pools[0] = pool(1, 1, resets.Listener.Addr().String()) }, 0, requests},
	} {
		r := next(b.route(name), pool(1, 1))
		c.change(&r)
		apply(t, d, r)
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		for range requests {
			if resp, err := client.Get("http://" + r.Listen); err == nil {
				_ = resp.Body.Close()
			}
		}

		seen, err := d.Observe(t.Context(), r.ID)
		if err != nil {
			t.Fatal(err)
		}
		var failed uint64
		for _, e := range seen.Pools[0].Endpoints {
			failed += e.Errors
		}
		if seen.Unserved != c.unserved || failed != c.errors {
			t.Errorf("%s: %d unserved and %d errors, want %d and %d", name, seen.Unserved, failed, c.unserved, c.errors)
		}
	}
}

// HAProxy tries a request four times, and may choose another server for each attempt.
func TestRepeatedRequestsCountOnce(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	d := b.driver()
	living, _ := b.serveText("blue")

	const requests = 6
	for name, others := range map[string][]string{"alone": nil, "beside": {living}} {
		dies := httptest.NewServer(http.NotFoundHandler())
		r := next(b.route(name), pool(1, 1, append(others, dies.Listener.Addr().String())...))
		apply(t, d, r)
		dies.Close()

		var failed atomic.Uint64
		var clients sync.WaitGroup
		for range requests {
			clients.Go(func() {
				resp, err := http.Get("http://" + r.Listen)
				if err == nil {
					_ = resp.Body.Close()
				}
				if err != nil || resp.StatusCode != http.StatusOK {
					failed.Add(1)
				}
			})
		}
		clients.Wait()

		var sum sdk.EndpointObservation
		b.await("the end of the requests", func() bool {
			seen := observe(t, d, r.ID)
			sum = sdk.EndpointObservation{Requests: seen.Unserved, Errors: seen.Unserved}
			for _, e := range seen.Pools[0].Endpoints {
				sum.Requests, sum.Errors, sum.InFlight = sum.Requests+e.Requests, sum.Errors+e.Errors, sum.InFlight+e.InFlight
			}
			return sum.InFlight == 0
		})
		if sum.Requests != requests || sum.Errors != failed.Load() {
			t.Errorf("%s: %d requests with %d failures count as %+v", name, requests, failed.Load(), sum)
		}
	}
}
