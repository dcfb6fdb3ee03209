package acme

import (
	"net/http"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core/state"
)

func TestDueRenewalIsNotPostponed(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	var advice acme.RenewalInfo
	advice.SuggestedWindow.Start, advice.SuggestedWindow.End = now.Add(59*day), now.Add(61*day)

	for in, want := range map[time.Duration]bool{-time.Hour: false, 0: false, day: true, 60 * day: false, 70 * day: true} {
		if got := followsAdvice(now.Add(in), &advice, now); got != want {
			t.Errorf("a renewal in %s follows the advice: %t", in, got)
		}
	}
}

// letsencrypt.org/docs/rate-limits/#overall-requests-limit: under load it answers 503 with Retry-After.
func TestBusyAuthorityIsAskedAgainAtItsTime(t *testing.T) {
	st, now := newState(t), time.Now().UTC().Round(0)
	c := newController(&Feature{State: st, Now: func() time.Time { return now }, Logger: hclog.NewNullLogger()})
	busy := acme.Problem{Type: acme.ProblemTypeRateLimited, Status: http.StatusServiceUnavailable, Detail: "Service busy"}

	for range 10 {
		err := c.recordFailure(t.Context(), "shop.example", busy, now.Add(time.Minute))
		if got, _ := state.Certificates.Get(st.View(), "shop.example"); err != nil || got.Again.Sub(now) != time.Minute {
			t.Fatalf("after %d failures it waits for %s: %v", got.Failures, got.Again.Sub(now), err)
		}
	}
}
