package haproxy_test

import (
	"net/http"
	"net/http/httptest"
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
