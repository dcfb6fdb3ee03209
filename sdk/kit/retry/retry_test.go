package retry_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

func ExampleBackoff() {
	pause := retry.Backoff{First: time.Millisecond, Most: 20 * time.Millisecond}
	for attempt := 1; ; attempt++ {
		if attempt == 3 { // the backend is there
			fmt.Println("connected at attempt", attempt)
			return
		}
		if err := pause.Wait(context.Background()); err != nil {
			fmt.Println(err) // the caller has gone
			return
		}
	}
	// Output: connected at attempt 3
}

func ExampleDelay() {
	for _, failures := range []int{0, 1, 2, 3, 7, 1000} {
		fmt.Print(retry.Delay(time.Second, time.Minute, failures), " ")
	}
	// Output: 1s 1s 2s 4s 1m0s 1m0s
}

func TestBackoff(t *testing.T) {
	take := func(b *retry.Backoff, count int) (all []time.Duration) {
		for range count {
			all = append(all, b.Next())
		}
		return all
	}
	b := retry.Backoff{First: 2, Most: 9}
	for range 2 {
		if got := take(&b, 5); !slices.Equal(got, []time.Duration{2, 4, 8, 9, 9}) {
			t.Errorf("pauses are %v", got)
		}
		b.Reset()
	}
	if got := take(&retry.Backoff{}, 12); got[0] != 100*time.Millisecond || got[11] != time.Minute {
		t.Errorf("pauses of the zero Backoff are %v", got)
	}
	if got := take(&retry.Backoff{First: time.Hour, Most: time.Second}, 2); !slices.Equal(got,
		[]time.Duration{time.Second, time.Second}) {
		t.Errorf("pauses with a first one over the limit are %v", got)
	}
}

func TestPause(t *testing.T) {
	if err := retry.Pause(t.Context(), time.Nanosecond); err != nil {
		t.Error(err)
	}
	cause := errors.New("enough")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	if err := retry.Pause(ctx, time.Hour); !errors.Is(err, cause) {
		t.Errorf("a pause whose caller has gone: %v", err)
	}
}
