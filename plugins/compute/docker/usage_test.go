package docker_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk"
)

// A container that is paused, restarted by hand or being removed does not affect the measurements of others.
func TestUsageBesideOneInTrouble(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	sound, other := r.spec(waits), r.spec(waits)
	r.create(sound)
	r.create(other)
	container := r.container(other.ID).ID
	for _, trouble := range []struct {
		name  string
		cause func(context.Context) error
	}{
		{"paused", func(ctx context.Context) error {
			_, err := engine.API.ContainerPause(ctx, container, client.ContainerPauseOptions{})
			return err
		}},
		{"restarted", func(ctx context.Context) error {
			if _, err := engine.API.ContainerUnpause(ctx, container, client.ContainerUnpauseOptions{}); err != nil {
				return err
			}
			_, err := engine.API.ContainerRestart(ctx, container, client.ContainerRestartOptions{})
			return err
		}},
		{"removed", func(ctx context.Context) error {
			_, err := engine.API.ContainerRemove(ctx, container, client.ContainerRemoveOptions{Force: true})
			return err
		}},
	} {
		if err := trouble.cause(t.Context()); err != nil {
			t.Fatalf("%s: %v", trouble.name, err)
		}
		measured := errors.New("measured")
		err := r.driver.Usage(t.Context(), time.Second, func(samples []sdk.Usage) error {
			for _, s := range samples {
				if s.CPUNanos == 0 || s.Memory <= 0 {
					t.Errorf("%s: %+v was not measured", trouble.name, s)
				}
				if s.ID == sound.ID {
					return measured
				}
			}
			t.Errorf("%s: %d samples, and none of the sound instance", trouble.name, len(samples))
			return measured
		})
		if !errors.Is(err, measured) {
			t.Errorf("%s: %v", trouble.name, err)
		}
	}
}
