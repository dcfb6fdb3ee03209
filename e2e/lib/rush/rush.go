package rush

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/judge"
	"github.com/instarhq/instar/e2e/lib/load"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Config is the configuration of a rush.
type Config struct {
	API     *client.Client
	Service string // scales with its requests
	Target  string // host:port for customers
	Usual   int    // requests per second before and after the peak
	Calm    time.Duration
	Peak    time.Duration
	Say     func(format string, args ...any) // prints a line
}

// rush is a running rush.
type rush struct {
	Config
	spec core.ScaleSpec
	// The start times of the phases.
	calm, rise, fall, end time.Time
}

// Run sends the normal load until the number of instances fits, and then for Calm. Then it sends three times the load
// for Peak, and the normal load again until the number fits, and for Calm.
func Run(ctx context.Context, config Config) (*Result, error) {
	r := &rush{Config: config}
	explained, err := r.API.ExplainScaling(ctx, r.Service)
	if err != nil {
		return nil, err
	}
	r.spec = explained.Scaling.Spec
	usual, err := r.customers(ctx, r.Usual)
	if err != nil {
		return nil, err
	}
	defer usual.Stop()
	if err := r.settle(ctx); err != nil {
		return nil, err
	}
	r.calm = time.Now()
	if err := retry.Pause(ctx, r.Calm); err != nil {
		return nil, err
	}
	r.rise = time.Now()
	more, err := r.customers(ctx, 2*r.Usual)
	if err != nil {
		return nil, err
	}
	defer more.Stop()
	r.Say("three times as many customers")
	if err := retry.Pause(ctx, r.Peak); err != nil {
		return nil, err
	}
	r.fall = time.Now()
	additional := more.Stop()
	r.Say("the additional ones go")
	if err := r.settle(ctx); err != nil {
		return nil, err
	}
	if err := retry.Pause(ctx, r.Calm); err != nil {
		return nil, err
	}
	r.end = time.Now()
	records, err := judge.Read(ctx, r.API)
	if err != nil {
		return nil, err
	}
	return r.result(records, usual.Stop(), additional)
}

// customers sends requests at a rate, half of them on new connections.
func (r *rush) customers(ctx context.Context, rate int) (*load.Run, error) {
	each := float64(rate) / 2
	return load.Start(ctx, load.Config{Target: r.Target, Timeout: time.Minute, Streams: []load.Stream{
		{Kind: load.KeepAlive, Rate: each, Users: rate, Path: "/"},
		{Kind: load.Fresh, Rate: each, Path: "/api/products"},
	}})
}

// settle waits until the service has the right number of healthy instances for the normal load.
func (r *rush) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	want, last := wanted(&r.spec, float64(r.Usual)), -1
	for {
		view, err := r.API.Service(ctx, r.Service, 0)
		if err == nil && view.Healthy != last {
			last = view.Healthy
			r.Say("%d instances", last)
		}
		if err == nil && view.Service.Count == want && view.Healthy == want {
			return nil
		}
		if retry.Pause(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("%d requests a second need %d instances, and there are %d: %w", r.Usual, want, last, ctx.Err())
		}
	}
}
