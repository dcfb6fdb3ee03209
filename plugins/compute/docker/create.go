package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// crash is called between the steps of Create and Destroy. Tests replace it to end the process there.
var crash = func(string) {}

// Create implements shell.Target.
func (t *target) Create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	return runDetached(ctx, t, func() (sdk.Instance, error) { return t.create(ctx, spec) })
}

// create finds the instance's container, or creates and starts one.
func (t *target) create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	if spec.Project != "" || spec.DNS != "" { // the plan depends on the kind of the engine
		if _, err := t.currentEngineInfo(ctx); err != nil {
			return sdk.Instance{}, err
		}
	}
	p, err := t.plan(spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	unlock, err := t.IDs.Lock(ctx, spec.ID)
	if err != nil {
		return sdk.Instance{}, err
	}
	defer unlock()
	if statedir.IsDestroyed(t.dir, spec.ID) {
		return sdk.Instance{}, sdk.Conflict("instance %s was destroyed; a new one needs a new id", spec.ID)
	}
	c, err := t.findOrMake(ctx, p)
	if err != nil {
		return sdk.Instance{}, durable.Explain(err, t.dir)
	}
	if err := t.saveRecord(c, p); err != nil {
		return sdk.Instance{}, durable.Explain(err, t.dir)
	}
	return t.read(ctx, c)
}

// findOrMake returns the container that runs or has run the instance. It retries after a conflict, because the engine
// may still execute the request of an earlier, interrupted call.
func (t *target) findOrMake(ctx context.Context, p plan) (found, error) {
	for {
		c, there, err := t.findStarted(ctx, p)
		if err != nil || there {
			return c, err
		}
		c, err = t.makeInstance(ctx, p)
		if sdk.CodeOf(err) != sdk.CodeConflict {
			return c, err
		}
		if err := retry.Pause(ctx, shortPause); err != nil {
			return found{}, err
		}
	}
}

// findStarted returns the container that an earlier Create has started. It removes a container that was never started,
// because its preparation may be incomplete.
func (t *target) findStarted(ctx context.Context, p plan) (found, bool, error) {
	for {
		c, err := t.inspect(ctx, p.body.Name)
		if sdk.CodeOf(err) == sdk.CodeNotFound {
			return found{}, false, nil
		}
		if err != nil {
			return found{}, false, err
		}
		if labels := c.Config.Labels; !t.isOurs(c.ID, c.Name, labels) || labels[labelInstance] != p.spec.ID ||
			labels[labelCluster] != p.spec.Cluster {
			return found{}, false,
				sdk.Conflict("the container name %s is already used by a container that is not managed by this driver", p.body.Name)
		}
		if has := c.Config.Labels[labelDigest]; has != p.spec.RevisionDigest {
			return found{}, false, sdk.Conflict("instance %s exists with revision %s, not %s",
				p.spec.ID, has, p.spec.RevisionDigest)
		}
		if !neverStarted(c) {
			return c, true, nil
		}
		if err := t.removeUnstarted(ctx, c.ID); err != nil {
			return found{}, false, err
		}
	}
}

// removeUnstarted removes a container that was never started. If it has just been started by a call whose answer was
// lost, the engine refuses, and the container stays.
func (t *target) removeUnstarted(ctx context.Context, container string) error {
	err := t.engine.call(ctx, changeTimeout, "remove the container "+container+", which was never started",
		func(ctx context.Context, api *client.Client) error {
			_, err := api.ContainerRemove(ctx, container, client.ContainerRemoveOptions{RemoveVolumes: true})
			return err
		})
	switch sdk.CodeOf(err) {
	case sdk.CodeNotFound:
		return nil
	case sdk.CodeConflict: // started, or already being removed
		return retry.Pause(ctx, shortPause)
	}
	return err
}

// makeInstance creates and starts the container. If it cannot be started, nothing is left of it.
func (t *target) makeInstance(ctx context.Context, p plan) (found, error) {
	t.images.RLock()
	defer t.images.RUnlock()
	image, err := t.fetch(ctx, p.spec.Artifact, nil)
	if err != nil {
		return found{}, err
	}
	p.body.Config.Image = image

	defer t.endJoining(ctx, p)
	if err := t.joinProject(ctx, p); err != nil {
		return found{}, err
	}

	err = t.fillVolumes(ctx, p)
	if err != nil {
		return found{}, t.cleanUp(ctx, p, err)
	}
	if err := errors.Join(p.giveVolumes(), t.writeMounts(p)); err != nil {
		return found{}, err
	}
	crash("mounted")
	id, err := t.makeWithLimitedLogs(ctx, p)
	if err == nil {
		crash("created")
		err = t.prepare(ctx, id, p)
	}
	if err == nil {
		err = t.relabel(ctx, p) // after prepare, which may write the secrets again
	}
	if err == nil && p.spec.Terminal {
		err = t.connect(ctx, id, p.spec.ID, p.spec.Pipes)
	}
	if err == nil {
		crash("prepared")
		err = t.start(ctx, id, p)
	}
	crash("started")
	var c found
	if err == nil {
		c, err = t.inspect(ctx, id)
	}
	if err != nil {
		return found{}, t.cleanUp(ctx, p, err)
	}
	return c, nil
}

func (t *target) makeContainer(ctx context.Context, p plan) (id string, err error) {
	err = t.engine.call(ctx, changeTimeout, "create container "+p.body.Name,
		func(ctx context.Context, api *client.Client) error {
			made, err := api.ContainerCreate(ctx, p.body)
			id = made.ID
			return err
		})
	return id, explainCreate(err)
}

// prepare does the steps between create and start: those that need the image, and those for old versions of the engine.
func (t *target) prepare(ctx context.Context, id string, p plan) error {
	for n, name := range p.cfg.Networks {
		if n == 0 && p.project.name == "" {
			continue
		}
		err := t.engine.call(ctx, changeTimeout, "connect "+p.body.Name+" to network "+name,
			func(ctx context.Context, api *client.Client) error {
				_, err := api.NetworkConnect(ctx, name, client.NetworkConnectOptions{
					Container: id, EndpointConfig: &network.EndpointSettings{},
				})
				return err
			})
		if err != nil {
			return explainNetwork(n, err)
		}
	}
	if len(p.volumes) > 0 || len(p.spec.Mounts) > 0 {
		c, err := t.inspect(ctx, id)
		if err == nil {
			err = t.checkImageVolumes(p, c.Config.Volumes)
		}
		if err == nil {
			err = t.giveToImageUser(ctx, c, p)
		}
		if err != nil {
			return err
		}
	}
	return t.copyMounts(ctx, id, p)
}

// misread is an error of dockerd: a busy containerd has returned only a part of a large container's definition. Nothing
// was started, and a retry succeeds.
const (
	misread     = "failed to retrieve spec: unexpected EOF"
	maxMisreads = 3
)

func (t *target) start(ctx context.Context, id string, p plan) error {
	for n := 1; ; n++ {
		err := t.engine.call(ctx, changeTimeout, "start container "+p.body.Name,
			func(ctx context.Context, api *client.Client) error {
				_, err := api.ContainerStart(ctx, id, client.ContainerStartOptions{})
				return err
			})
		if p.cfg.Privileged && strings.Contains(fmt.Sprint(err), "apply caps") {
			return sdk.InvalidConfig("privileged", "the engine lacks capabilities itself, as in a container: %v", err)
		}
		if n == maxMisreads || err == nil || !strings.Contains(err.Error(), misread) {
			return explainStart(err, p.cfg.Networks)
		}
		t.logger.Info("the engine could not read the container's definition; retrying the start",
			"instance", p.spec.ID, "error", err)
		if err := retry.Pause(ctx, shortPause); err != nil {
			return err
		}
	}
}

// cleanUp removes the remains of a failed Create. If the container runs, only the answer was lost: it stays, and the
// next Create finds it. cleanUp returns the error of Create. If it fails itself, the next Create or Configure removes
// the remains.
func (t *target) cleanUp(ctx context.Context, p plan, failure error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	c, there, err := t.findStarted(ctx, p)
	if err != nil {
		t.logger.Warn("cannot remove the remains of a failed create; the next one will retry",
			"instance", p.spec.ID, "error", err)
		return failure
	}
	if there {
		// A container whose start has failed may have the state exited.
		if sdk.CodeOf(failure) == sdk.CodeUnavailable || ctxEnded(failure) || c.State.Running {
			return failure
		}
		if err := t.removeContainer(ctx, c.ID, p.spec.ID); err != nil {
			t.logger.Warn("cannot remove the remains of a failed create", "instance", p.spec.ID, "error", err)
			return failure
		}
	}
	return errors.Join(failure, t.removeFiles(p.spec.ID))
}

func ctxEnded(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// saveRecord saves the data of the instance that the engine does not keep. The first successful Create writes it.
func (t *target) saveRecord(c found, p plan) error {
	t.records.Lock()
	defer t.records.Unlock()
	r, err := t.readRecord(p.spec.ID)
	if err == nil && r.Container == c.ID {
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	e := definitionOf(c)
	began, err := e.initialState()
	if err != nil {
		return err
	}
	return t.writeRecord(record{
		ID: p.spec.ID, Cluster: p.spec.Cluster, Container: c.ID, Addresses: t.addressesOf(c),
		Mounts: p.mountRecords(), Made: began,
	})
}
