package docker

import (
	"context"
	"strings"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// shortPause is the pause before a state that is about to change is read again.
const shortPause = 20 * time.Millisecond

// maxBusyTries is how often the removal of a container is retried while its file system is in use.
const maxBusyTries = 10

// Destroy implements shell.Target.
func (t *target) Destroy(ctx context.Context, id string, grace time.Duration) error {
	_, err := runDetached(ctx, t, func() (struct{}, error) { return struct{}{}, t.destroy(ctx, id, grace) })
	return err
}

// destroy removes an instance. It also marks an unknown id as destroyed, because its Create may arrive later.
func (t *target) destroy(ctx context.Context, id string, grace time.Duration) error {
	if statedir.CheckID(id) != nil {
		return nil // no instance can have such an id
	}
	unlock, err := t.IDs.Lock(ctx, id)
	if err != nil {
		return err
	}
	defer unlock()
	return statedir.Destroy(t.dir, id, func() error { return t.removeInstance(ctx, id, grace) })
}

// removeInstance removes the container of an instance, if it has one, and its files.
func (t *target) removeInstance(ctx context.Context, id string, grace time.Duration) error {
	crash("marked")
	c, err := t.find(ctx, id)
	switch {
	case err == nil:
		err = t.stopAndRemove(ctx, c, id, grace)
	case sdk.CodeOf(err) == sdk.CodeNotFound:
		t.sweepNetworks(ctx) // the container may have been removed by hand
		err = nil
	}
	if err != nil {
		return err
	}
	crash("removed")
	t.sessions.drop(id)
	if err := t.removeFiles(id); err != nil {
		return durable.Explain(err, t.dir)
	}
	return nil
}

// stopAndRemove stops the instance and removes its container. The engine kills it after the grace period.
func (t *target) stopAndRemove(ctx context.Context, c found, id string, grace time.Duration) error {
	if c.State.Running && grace > 0 {
		seconds := wholeSeconds(grace)
		err := t.engine.call(ctx, grace+changeTimeout, "stop instance "+id,
			func(ctx context.Context, api *client.Client) error {
				_, err := api.ContainerStop(ctx, c.ID, client.ContainerStopOptions{Timeout: &seconds})
				return err
			})
		if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
			return err
		}
	}
	crash("stopped")
	if err := t.removeContainer(ctx, c.ID, id); err != nil {
		return err
	}
	t.publishGone(c.ID) // before the engine's event arrives
	t.leaveProject(ctx, projectOf(c.Config.Labels))
	return nil
}

// removeContainer kills and removes a container with its anonymous volumes. It returns when the container is removed,
// also if another client removes it.
func (t *target) removeContainer(ctx context.Context, container, id string) error {
	for busy := 0; ; {
		err := t.engine.call(ctx, changeTimeout, "remove instance "+id, func(ctx context.Context, api *client.Client) error {
			_, err := api.ContainerRemove(ctx, container, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
			return err
		})
		switch sdk.CodeOf(err) {
		case "", sdk.CodeNotFound:
			return nil
		case sdk.CodeConflict: // another client is removing it
		default:
			// On a busy machine the layers of an ended container may still be in use.
			busy++
			if busy > maxBusyTries || !strings.Contains(err.Error(), "failed to remove root filesystem") {
				return err
			}
		}
		if _, err := t.inspect(ctx, container); sdk.CodeOf(err) == sdk.CodeNotFound {
			return nil
		}
		if err := retry.Pause(ctx, shortPause); err != nil {
			return err
		}
	}
}
