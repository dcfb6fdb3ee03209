package health

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
)

// A freeze begins during a probe, and outlasts many more. The instance stays healthy until it fails without a freeze.
func TestProbesDuringAFreezeDoNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var silent, unhealthy atomic.Bool
		probing := make(chan struct{})
		subject := Subject{
			Checks: []core.HealthCheck{{
				Type: core.CheckCommand, Interval: core.Duration(time.Second), Timeout: core.Duration(time.Second), Failures: 1,
			}},
			Command: func(context.Context, core.HealthCheck) error {
				select {
				case probing <- struct{}{}:
				default:
				}
				<-time.After(time.Second / 2)
				if silent.Load() {
					return errors.New("no answer")
				}
				return nil
			},
			Last: Verdict{Healthy: true}, Freezes: new(Freezes),
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			Run(ctx, subject, func(Verdict) { unhealthy.Store(true) })
		}()
		<-probing
		end := subject.Freezes.Begin()
		silent.Store(true)
		<-time.After(time.Minute)
		silent.Store(false)
		end()
		<-time.After(time.Minute)
		if unhealthy.Load() {
			t.Error("the freeze has made the instance unhealthy")
		}
		silent.Store(true)
		<-time.After(time.Minute)
		if !unhealthy.Load() {
			t.Error("failures after the freeze do not count")
		}
		cancel()
		<-ended
	})
}
