package ec2

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/setting"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// launchesDir is the folder of the state directory that has a file for each open launch.
const launchesDir = "launches"

// openLaunch is a call of RunInstances that may have launched a machine which EC2 does not list yet. A client token
// alone does not prevent a second machine: it holds only within one zone, and some compatible clouds ignore it.
type openLaunch struct {
	Placement placement `json:"placement"`
	At        time.Time `json:"at"`
}

func (t *target) launchFile(id string) string {
	return filepath.Join(t.StateDir, launchesDir, id+".json")
}

func (t *target) closeLaunch(id string) error { return os.RemoveAll(t.launchFile(id)) }

func (t *target) create(ctx context.Context, spec sdk.InstanceSpec) (sdk.Instance, error) {
	if err := statedir.CheckID(spec.ID); err != nil {
		return sdk.Instance{}, err
	}
	w, err := decodeWorkload(spec)
	if err != nil {
		return sdk.Instance{}, err
	}
	machines, open, err := t.findLaunched(ctx, spec.ID)
	switch {
	case err != nil:
	case statedir.IsDestroyed(t.StateDir, spec.ID), len(machines) > 0 && t.firstExisting(machines) == nil:
		err = sdk.Conflict("the instance %s has been destroyed", spec.ID)
	case len(machines) == 0:
		err = t.launch(ctx, spec, w, open)
	case machines[0].tags[tagDigest] != spec.RevisionDigest:
		err = sdk.Conflict("the instance %s exists with another revision, as machine %s", spec.ID, machines[0].id())
	}
	if err != nil {
		return sdk.Instance{}, err
	}
	m, err := t.awaitStart(ctx, spec.ID)
	if err == nil && m.isRunning() {
		err = t.attachVolumes(ctx, m, w.Volumes)
	}
	if err != nil {
		return sdk.Instance{}, err
	}
	return t.instance(ctx, m), t.closeLaunch(spec.ID)
}

// findLaunched returns the machines of an instance. If a launch is open, it waits for its machine as long as EC2 may
// need to list it. If there is none then, it returns the open launch.
func (t *target) findLaunched(ctx context.Context, id string) ([]*machine, *openLaunch, error) {
	var open *openLaunch
	if err := durable.ReadJSON(t.launchFile(id), &open); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for {
		isLast := open == nil || time.Since(open.At).Abs() >= t.config.VisibleWithin.Duration
		all, err := t.inventory.read(ctx, 0)
		if err != nil || len(all[id]) > 0 || isLast {
			return all[id], open, err
		}
		if err := retry.Pause(ctx, t.pause()); err != nil {
			return nil, nil, err
		}
	}
}

// launch tries the placements until one has capacity.
func (t *target) launch(ctx context.Context, spec sdk.InstanceSpec, w *workload, open *openLaunch) error {
	r, err := t.newRequest(ctx, spec, w)
	if err == nil {
		err = t.setUserData(ctx, r)
	}
	if err != nil {
		return err
	}
	unlock, err := t.services.Lock(ctx, spec.Service)
	if err != nil {
		return err
	}
	defer unlock()
	placements := r.placements(t.inventory.known())
	if open != nil { // the same client token in the same zone
		placements = append([]placement{open.Placement}, placements...)
	}
	for _, p := range placements {
		if err = t.runMachine(ctx, r, p); !isOutOfCapacity(err) {
			break
		}
	}
	switch {
	case hasCode(err, "IdempotentParameterMismatch"):
		return sdk.Unavailable(0, "EC2 has launched a machine for %s, but does not list it yet", spec.ID)
	case hasCode(err, "IdempotentInstanceTerminated"):
		return sdk.Conflict("the machine of the instance %s has been terminated", spec.ID)
	case open == nil && (isOutOfCapacity(err) || isThrottled(err) || isClientError(err)): // certainly no machine
		return errors.Join(explain(err), t.closeLaunch(spec.ID), t.deleteScript(ctx, r.tags[tagBucket], spec.ID))
	}
	return explain(err)
}

// runMachine calls RunInstances. It repeats only a throttled call: after a timeout or an internal error a machine may
// exist.
func (t *target) runMachine(ctx context.Context, r *request, p placement) error {
	in, err := r.input(p)
	if err != nil {
		return err
	}
	backoff := retry.Backoff{First: t.pause(), Most: t.config.PollEvery.Duration}
	for attempt := 1; ; attempt++ {
		if err := durable.WriteJSON(t.launchFile(r.spec.ID), openLaunch{p, time.Now()}); err != nil {
			return durable.Explain(err, t.StateDir)
		}
		out, err := t.ec2.RunInstances(ctx, in, func(o *ec2.Options) { o.Retryer = aws.NopRetryer{} })
		if err == nil && len(out.Instances) > 0 {
			out.Instances[0].Tags = in.TagSpecifications[0].Tags            // the answer need not have them
			if m := newMachine(out.Instances[0]); !m.isLaunchedByDriver() { // it would never be listed
				return errors.Join(sdk.Unsupported(
					"this cloud replaces client tokens, so the driver cannot tell its machines from copies"), t.terminate(ctx, m))
			}
			t.inventory.add(out.Instances[0])
		}
		if !isThrottled(err) || attempt == maxAttempts || backoff.Wait(ctx) != nil {
			return err
		}
	}
}

// awaitStart waits until the machine of an instance runs, or has ended.
func (t *target) awaitStart(ctx context.Context, id string) (*machine, error) {
	for {
		m, err := t.find(ctx, id, t.pause())
		switch {
		case err != nil:
			return nil, err
		case m.isPending():
		case !m.isRunning() || m.host() != "":
			return m, nil
		case time.Since(aws.ToTime(m.LaunchTime)) > t.config.VisibleWithin.Duration:
			return nil, errors.Join(sdk.InvalidConfig("subnets",
				"machines in %s get no %s address; use another subnet, or %s",
				aws.ToString(m.SubnetId), m.tags[tagAddress], setting.InTarget("address", "private")), t.terminate(ctx, m))
		}
		if err := retry.Pause(ctx, t.pause()); err != nil {
			return nil, err
		}
	}
}
