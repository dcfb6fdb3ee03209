package verify

import (
	"bytes"
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/busy"
	"github.com/instarhq/instar/sdk/sdktest"
)

// heldStreams is how many streams the checks keep open. The daemon always keeps a few open (Probe, Watch, Usage, and
// two of go-plugin), and one more for each `instar logs` that follows an instance.
const heldStreams = 32

// busyChecks check that a busy process still answers. The daemon replaces a process that fails its health checks, and
// does not attach to it after a restart.
func (v *verifier) busyChecks(d sdk.Description) []sdktest.Check {
	checks := []sdktest.Check{
		{
			Name:    "process/sign-of-life",
			Promise: "it serves grpc.health.v1.Health: Check for the service \"plugin\" succeeds", Run: func(t sdktest.T) {
				p := v.launch(t, v.newTarget(t))
				ctx, cancel := context.WithTimeout(t.Context(), v.answerLimit())
				defer cancel()
				if err := p.Ping(ctx); err != nil {
					t.Errorf("grpc.health.v1.Health/Check for the service \"plugin\": %v; without it instard replaces "+
						"the process after a minute", err)
				}
			},
		},
		{
			Name: "process/beside-streams", Promise: "open streams do not delay other calls",
			Run: func(t sdktest.T) { v.checkBesideStreams(t, d.Kind) },
		},
	}
	if d.Kind == sdk.KindMetrics {
		return checks // requests to metrics drivers are small
	}
	return append(checks, sdktest.Check{
		Name: "process/large-request", Promise: "it accepts requests of more than 4 MiB",
		Run: func(t sdktest.T) { v.checkLargeRequest(t, d.Kind) },
	})
}

// answerLimit is the time limit for an answer that needs no work: 5 seconds, as in instard, or more on a busy machine.
func (v *verifier) answerLimit() time.Duration {
	return cmp.Or(v.options.Soon, busy.Stretch(2*time.Second)) + 3*time.Second
}

// configured launches the binary for a new target, and configures it.
func (v *verifier) configured(t sdktest.T, kind sdk.Kind) (process, sdk.Driver) {
	t.Helper()
	target := v.newTarget(t)
	p := v.launch(t, target)
	d := p.driver(t, kind)
	if err := d.Configure(t.Context(), target.request); err != nil {
		t.Fatalf("Configure: %v", err)
	}
	return p, d
}

// hold opens Probe several times, and waits for the first answers up to the time limit. The returned function ends the
// streams.
func (v *verifier) hold(t sdktest.T, d sdk.Driver, times int) (answered int, end func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var streams sync.WaitGroup
	answers := make(chan struct{}, times)
	for range times {
		streams.Go(func() {
			first := sync.OnceFunc(func() { answers <- struct{}{} })
			_ = d.Probe(ctx, func(sdk.Health) error { first(); return nil }) // ends with ctx; an error shows as a missing answer
		})
	}
	late := time.NewTimer(v.answerLimit())
	defer late.Stop()
	for answered < times {
		select {
		case <-answers:
			answered++
			continue
		case <-late.C:
		}
		break
	}
	return answered, func() { cancel(); streams.Wait() }
}

func (v *verifier) checkBesideStreams(t sdktest.T, kind sdk.Kind) {
	p, d := v.configured(t, kind)
	answered, end := v.hold(t, d, heldStreams)
	defer end()
	ask := func(what string, call func(context.Context) error) {
		ctx, cancel := context.WithTimeout(t.Context(), v.answerLimit())
		defer cancel()
		if err := call(ctx); err != nil {
			t.Fatalf("with %d calls of Probe open, of which %d were answered, %s failed: %v; "+
				"a stream must not occupy a thread of the pool that answers calls, unless the pool has a hundred",
				heldStreams, answered, what, err)
		}
	}
	ask("grpc.health.v1.Health/Check", p.Ping)
	ask("Describe", func(ctx context.Context) error {
		_, err := d.Describe(ctx)
		return err
	})
}

// checkLargeRequest sends a large request that the driver must refuse. To do so, it must read the request.
func (v *verifier) checkLargeRequest(t sdktest.T, kind sdk.Kind) {
	const size = 5 << 20
	_, d := v.configured(t, kind)
	var err error
	what := "Create without an id and with a file of 5 MiB"
	switch d := d.(type) {
	case sdk.Compute:
		_, err = d.Create(t.Context(), sdk.InstanceSpec{Mounts: []sdk.Mount{{Path: "large", Data: make([]byte, size)}}})
	case sdk.Traffic:
		what = "Apply of a route without an id and with endpoints of 5 MiB"
		endpoints := make([]sdk.Endpoint, 5)
		for n := range endpoints {
			endpoints[n] = sdk.Endpoint{
				ID: string(bytes.Repeat([]byte{'a' + byte(n)}, size/len(endpoints))), Address: "127.0.0.1:1",
			}
		}
		err = d.Apply(t.Context(), sdk.Route{Pools: []sdk.Pool{{Revision: 1, Endpoints: endpoints}}})
	}
	if code := sdk.CodeOf(err); code != sdk.CodeInvalidConfig && code != sdk.CodeNotFound {
		t.Errorf("%s: %.500v (code %q), want code %q; messages may have up to 256 MiB, and most gRPC libraries need "+
			"an option for that",
			what, err, code, sdk.CodeInvalidConfig)
	}
}
