package proxy_test

import (
	"net/http"
	"testing"

	"github.com/instarhq/instar/sdk"
)

func TestOwnFailuresAreCounted(t *testing.T) {
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		for _, filters := range []*sdk.Filters{nil, {Compress: true}, {Maintenance: true}} {
			r.route.Filters = filters
			r.apply(pool(1))
			resp, err := c.Get(r.url("/"))
			if err != nil || resp.StatusCode != http.StatusServiceUnavailable {
				t.Fatalf("%v, %v; want 503", resp, err)
			}
			_ = resp.Body.Close()
		}

		if got := r.observe().Unserved; got != 2 {
			t.Errorf("%d unserved requests, want 2: maintenance is no failure", got)
		}
	})
}
