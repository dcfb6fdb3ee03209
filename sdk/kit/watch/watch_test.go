package watch_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/watch"
)

var errEnough = errors.New("enough")

// recorder records what a caller gets.
type recorder struct {
	mu   sync.Mutex
	told []string
}

func (r *recorder) note(format string, args ...any) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told = append(r.told, fmt.Sprintf(format, args...))
	return nil
}

// want waits until all goroutines are idle, and compares the reports since the last call.
func (r *recorder) want(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.told, want) {
		t.Errorf("reported %q, want %q", r.told, want)
	}
	r.told = nil
}

func TestProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var health watch.Health
		var mu sync.Mutex
		now := sdk.Health{Healthy: true, Attributes: map[string]string{"version": "1"}}
		look := func(context.Context) sdk.Health {
			mu.Lock()
			defer mu.Unlock()
			return now
		}
		become := func(h sdk.Health) {
			mu.Lock()
			defer mu.Unlock()
			now = h
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		var polls, waits recorder
		ended := make(chan error, 2)
		for every, r := range map[time.Duration]*recorder{time.Minute: &polls, 0: &waits} {
			go func() {
				ended <- health.Probe(ctx, every, look, func(h sdk.Health) error {
					return r.note("%t %s %s", h.Healthy, h.Reason, h.Attributes["version"])
				})
			}()
		}
		polls.want(t, "true  1")
		waits.want(t, "true  1")

		<-time.After(2 * time.Minute)
		polls.want(t) // nothing is new
		become(sdk.Health{Reason: "it is lost"})
		polls.want(t)
		<-time.After(time.Minute)
		polls.want(t, "false it is lost ")
		waits.want(t)
		health.Changed()
		waits.want(t, "false it is lost ")
		become(sdk.Health{Healthy: true, Attributes: map[string]string{"version": "2"}})
		health.Changed()
		polls.want(t, "true  2")
		waits.want(t, "true  2")

		cancel(errEnough)
		for range 2 {
			if err := <-ended; !errors.Is(err, errEnough) {
				t.Errorf("Probe ends with %v, want the cause", err)
			}
		}
	})
}

// backend is a list of instances that the test changes.
type backend struct {
	mu    sync.Mutex
	there []sdk.Instance
	err   error
}

func (b *backend) set(err error, there ...sdk.Instance) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.there, b.err = there, err
}

func (b *backend) list(context.Context) ([]sdk.Instance, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.there, b.err
}

func instance(id string, state sdk.InstanceState) sdk.Instance {
	return sdk.Instance{ID: id, Cluster: "c1", State: state, Fingerprint: "f"}
}

func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var instances watch.Instances
		var b backend
		b.set(nil, instance("a", sdk.StateRunning), instance("b", sdk.StateExited))
		var polls, hears recorder
		ended := make(chan error, 2)
		for every, r := range map[time.Duration]*recorder{time.Second: &polls, 0: &hears} {
			go func() {
				ended <- instances.Watch(t.Context(), every, b.list, func(i sdk.Instance) error {
					return r.note("%s %s %s", i.ID, i.State, i.Fingerprint)
				})
			}()
		}
		polls.want(t, "a running f", "b exited f")
		hears.want(t, "a running f", "b exited f")

		instances.Changed(instance("c", sdk.StateRunning))
		polls.want(t, "c running f")
		hears.want(t, "c running f")

		drifted := instance("a", sdk.StateRunning)
		drifted.Fingerprint = "g"
		b.set(nil, drifted, instance("c", sdk.StateExited))
		<-time.After(time.Second)
		polls.want(t, "a running g", "c exited f", "b destroyed f")
		hears.want(t)

		instances.Changed(instance("c", sdk.StateDestroyed))
		b.set(nil, drifted)
		<-time.After(time.Minute)
		polls.want(t, "c destroyed f")
		hears.want(t, "c destroyed f")

		lost := sdk.Unavailable(0, "the backend is lost")
		b.set(lost)
		if err := <-ended; !errors.Is(err, lost) {
			t.Errorf("Watch ends with %v, want the error of the list", err)
		}
	})
}

// A slow caller gets only the latest state of each instance and does not block the driver.
func TestSlowWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var instances watch.Instances
		var b backend
		b.set(nil, instance("a", sdk.StateCreating))
		var r recorder
		proceed := make(chan struct{})
		ended := make(chan error, 1)
		go func() {
			ended <- instances.Watch(t.Context(), 0, b.list, func(i sdk.Instance) error {
				<-proceed
				if i.State == sdk.StateDestroyed {
					return errEnough
				}
				return r.note("%s %s", i.ID, i.State)
			})
		}()
		synctest.Wait()
		for _, state := range []sdk.InstanceState{sdk.StateCreating, sdk.StateRunning} {
			for _, id := range []string{"a", "b"} {
				instances.Changed(instance(id, state))
			}
		}
		other := instance("a", sdk.StateExited)
		other.Cluster = "c2"
		instances.Changed(other)
		instances.Changed(instance("z", sdk.StateDestroyed))
		close(proceed)
		if err := <-ended; !errors.Is(err, errEnough) {
			t.Errorf("Watch ends with %v, want the callback's error", err)
		}
		r.want(t, "a creating", "a running", "b running", "a exited")
	})
}
