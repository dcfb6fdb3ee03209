package proxy

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

// Changes that arrive while another one is applied are applied together, because the cost of each grows with the number
// of routes. An invalid one is refused without the others.
func TestChangesTogether(t *testing.T) {
	const many = 200
	d := New(WithLogger(hclog.NewNullLogger()), WithExit(func() {}))
	if err := d.Configure(t.Context(), sdk.ConfigureRequest{StateDir: t.TempDir()}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close(context.Background()) })
	address := sdktest.FreeAddress(t)

	d.mu.Lock() // another change is under way
	type outcome struct {
		err    error
		routes int // how many there were when the first answer came
	}
	answers := make(chan outcome, many+1)
	for n := range many + 1 {
		go func() {
			err := d.Apply(t.Context(), sdk.Route{
				ID: fmt.Sprint("r", n), Generation: 1, Listen: address, Protocol: sdk.ProtocolHTTP, Drain: time.Second,
				Host: fmt.Sprintf("h%d.example", n%many), // the last one wants what the first one has
			})
			ids, _ := d.List(t.Context())
			answers <- outcome{err, len(ids)}
		}()
	}
	for waiting := 0; waiting <= many; runtime.Gosched() {
		d.requesting.Lock()
		waiting = len(d.requests)
		d.requesting.Unlock()
	}
	d.mu.Unlock()

	refused := 0
	for range many + 1 {
		a := <-answers
		if a.routes != many {
			t.Fatalf("an answer came when %d of %d routes were there", a.routes, many)
		}
		if a.err == nil {
			continue
		}
		refused++
		if sdk.CodeOf(a.err) != sdk.CodeConflict {
			t.Errorf("refused with %v, want a conflict", a.err)
		}
	}
	if refused != 1 {
		t.Errorf("%d routes were refused, want the one that conflicts", refused)
	}
}

// BenchmarkRoutes adds routes to one listener, together or one after the other, and reports the CPU time per route.
func BenchmarkRoutes(b *testing.B) {
	for _, together := range []bool{true, false} {
		for _, many := range []int{250, 1000} {
			b.Run(fmt.Sprintf("together=%t/routes=%d", together, many), func(b *testing.B) {
				var used time.Duration
				for b.Loop() {
					used += applyMany(b, many, together)
				}
				b.ReportMetric(float64(used.Microseconds())/float64(b.N*many), "cpu-µs/route")
			})
		}
	}
}

func applyMany(b *testing.B, many int, together bool) time.Duration {
	d := New(WithLogger(hclog.NewNullLogger()), WithExit(func() {}))
	if err := d.Configure(b.Context(), sdk.ConfigureRequest{StateDir: b.TempDir()}); err != nil {
		b.Fatal(err)
	}
	defer func() { _ = d.Close(context.Background()) }()
	address, before := sdktest.FreeAddress(b), processorTime()
	var group sync.WaitGroup
	for n := range many {
		group.Go(func() {
			err := d.Apply(b.Context(), sdk.Route{
				ID: fmt.Sprint("r", n), Generation: 1, Listen: address, Protocol: sdk.ProtocolHTTP, Drain: time.Second,
				Host: fmt.Sprintf("h%d.example", n),
			})
			if err != nil {
				b.Error(err)
			}
		})
		if !together {
			group.Wait()
		}
	}
	group.Wait()
	return processorTime() - before
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // of oneself it cannot fail
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
