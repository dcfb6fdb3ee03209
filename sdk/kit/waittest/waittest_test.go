package waittest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

type recorder struct{ failure string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestUntil(t *testing.T) {
	for after, want := range map[time.Duration]string{
		0:                            "",
		waittest.Limit:               "",
		waittest.Limit + time.Second: "waited 4m0s for the bell: it did not happen",
	} {
		synctest.Test(t, func(t *testing.T) {
			var r recorder
			began := time.Now()
			waittest.Until(&r, "the bell", func() bool { return time.Since(began) >= after })
			if r.failure != want {
				t.Errorf("an event after %s: got %q, want %q", after, r.failure, want)
			}
		})
	}
}

func TestASlowAttemptIsNotTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		err := waittest.Poll(t.Context(), time.Second, "the bell", waittest.Check(func() bool {
			<-time.After(time.Minute)
			attempts++
			return attempts == 2
		}))
		if err != nil {
			t.Error(err)
		}
	})
}

func TestPollEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	silent := errors.New("silent")
	err := waittest.Poll(ctx, time.Hour, "the bell", func() error { return silent })
	if !errors.Is(err, context.Canceled) || !errors.Is(err, silent) {
		t.Errorf("got %v", err)
	}
}
