package main

import (
	"context"
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// batch is the number of services in one apply.
	batch = 100
	// pollEvery is the interval of requests for a service that is not ready.
	pollEvery = 250 * time.Millisecond
)

func serviceName(i int) string { return fmt.Sprintf("s%04d", i) }

func (f *fleet) declare(i int, version string) core.Declared {
	name := serviceName(i)
	return core.Declared{Name: name, Count: f.count, Spec: core.Spec{
		Compute: core.Compute{Driver: "noop"}, Artifact: core.Artifact{Source: name + "-" + version},
		Ports: []core.Port{{Name: "http", Number: port}},
		Health: []core.HealthCheck{{
			Type: core.CheckTCP, Port: "http", Interval: core.Duration(time.Hour), Timeout: core.Duration(time.Minute),
			HealthyFor: core.Duration(time.Millisecond), Failures: 3,
		}},
		Routes: []core.RouteSpec{
			{Name: name, Driver: "noop", Listen: ":80", Protocol: core.ProtocolHTTP, Host: name + ".test", Port: "http"},
		},
		Rollout: core.RolloutSpec{Strategy: core.StrategyBlueGreen, ProgressDeadline: core.Duration(f.limit)},
		Grace:   core.Duration(time.Second),
	}}
}

// deployAll creates all services, a batch at a time.
func (f *fleet) deployAll(ctx context.Context) error {
	for from := 0; from < f.services; from += batch {
		if err := f.deploy(ctx, from, min(from+batch, f.services), "1"); err != nil {
			return err
		}
	}
	return nil
}

// replace replaces the instances of the first n services, one service after the other.
func (f *fleet) replace(ctx context.Context, n int) error {
	for i := range n {
		if err := f.deploy(ctx, i, i+1, "2"); err != nil {
			return err
		}
	}
	return nil
}

// deploy applies a version of the services from to to-1, and waits until only that version runs.
func (f *fleet) deploy(ctx context.Context, from, to int, version string) error {
	var set core.Set
	for i := from; i < to; i++ {
		set.Services = append(set.Services, f.declare(i, version))
	}
	applied, err := f.cluster.Nodes[0].API.Apply(ctx, client.Write{}, set, nil)
	if err != nil {
		return err
	}
	for _, id := range applied.Rollouts {
		if err := f.awaitRollout(ctx, id); err != nil {
			return fmt.Errorf("rollout %s: %w", id, err)
		}
	}
	return nil
}

// awaitRollout waits until a rollout has succeeded, and the replaced instances are gone.
func (f *fleet) awaitRollout(ctx context.Context, id string) error {
	api := f.cluster.Nodes[0].API
	for {
		view, err := api.Rollout(ctx, id)
		if err != nil {
			return err
		}
		switch r := &view.Rollout; {
		case r.Phase == core.RolloutSucceeded && r.From == 0:
			return nil
		case r.Phase == core.RolloutSucceeded:
			old, err := api.Instances(ctx, client.List{Service: r.Service, Revision: r.From, Limit: 1})
			if err != nil || len(old.Items) == 0 {
				return err
			}
		case r.Phase.Over():
			return fmt.Errorf("it is %s: %+v", r.Phase, r.Failure)
		}
		if err := retry.Pause(ctx, pollEvery); err != nil {
			return fmt.Errorf("it is %s and waits for %q: %w", view.Rollout.Phase, view.Progress.Waiting, err)
		}
	}
}

func (f *fleet) rest(ctx context.Context) error { return retry.Pause(ctx, f.idle) }

// readStatuses asks the leader for what `instar status` shows, and checks it.
func (f *fleet) readStatuses(ctx context.Context) error {
	leader, err := f.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	for range statuses {
		status, err := f.cluster.Nodes[leader].API.Status(ctx)
		if err != nil {
			return err
		}
		healthy := 0
		for i := range status.Services {
			healthy += status.Services[i].Healthy
		}
		if want := f.services * f.count; healthy != want {
			return fmt.Errorf("%d of %d instances are healthy", healthy, want)
		}
	}
	return nil
}
