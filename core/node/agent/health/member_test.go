package health_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
)

func TestProbesOfAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var result atomic.Pointer[error]
		result.Store(new(error))
		subject := health.Subject{Command: func(context.Context, core.HealthCheck) error { return *result.Load() }}
		probes := []core.HealthCheck{{Type: core.CheckCommand, Interval: core.Duration(time.Minute), Failures: 5}}
		calls, roles := make(chan time.Time), make(chan health.Role, 1000)
		go health.RunMember(t.Context(), &core.EnsembleSpec{Ready: probes, Primary: probes}, subject, health.Role{}, calls,
			func(r health.Role) { roles <- r })

		wantOnly := func(after time.Duration, want health.Role) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			if len(roles) != 1 {
				t.Fatalf("%d reports, want only %+v", len(roles), want)
			}
			if got := <-roles; got != want {
				t.Fatalf("got %+v, want %+v", got, want)
			}
		}
		wantOnly(time.Hour, health.Role{Ready: true, Primary: true})

		result.Store(new(errors.New("no quorum")))
		called := time.Now()
		calls <- called
		wantOnly(time.Hour, health.Role{NotReady: "no quorum", RollCall: called})

		result.Store(new(error))
		wantOnly(time.Second, health.Role{Ready: true, Primary: true, RollCall: called})

		result.Store(new(health.ErrUnknown))
		wantOnly(time.Minute, health.Role{NotReady: health.ErrUnknown.Error(), RollCall: called})
	})
}
