package ec2

import (
	"context"
	"errors"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// destroy terminates the machines of an instance, and returns one of them, or nil. It waits for their end, because the
// next instance may need their volumes, or must not run at the same time.
func (t *target) destroy(ctx context.Context, id string) (*machine, error) {
	if !statedir.IsID(id) {
		return nil, nil // Create refuses it
	}
	machines, _, err := t.findLaunched(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := statedir.MarkDestroyed(t.StateDir, id); err != nil {
		return nil, err
	}
	if len(machines) == 0 {
		// An interrupted Create may have stored a script. A wrong bucket must not keep the failed instance forever.
		t.warn("bucket", t.deleteScript(ctx, t.config.Bucket, id))
		return nil, t.closeLaunch(id)
	}
	first := machines[0]
	for slices.ContainsFunc(machines, func(m *machine) bool { return !m.isTerminated() }) {
		if err := t.terminate(ctx, machines...); err != nil {
			return nil, err
		}
		if err := retry.Pause(ctx, t.pause()); err != nil {
			return nil, err
		}
		all, err := t.inventory.read(ctx, t.pause())
		if err != nil {
			return nil, err
		}
		machines = all[id]
	}
	return first, errors.Join(t.deleteScript(ctx, first.tags[tagBucket], id), t.closeLaunch(id))
}

// terminate asks EC2 to terminate machines. EC2 may not know a new machine yet, so the caller must check the result.
func (t *target) terminate(ctx context.Context, machines ...*machine) error {
	for _, m := range machines {
		if m.isTerminated() || m.State.Name == types.InstanceStateNameShuttingDown {
			continue
		}
		_, err := t.ec2.TerminateInstances(ctx, &ec2.TerminateInstancesInput{InstanceIds: []string{m.id()}})
		if err != nil && !hasCode(err, "InvalidInstanceID.NotFound") {
			return explain(err)
		}
	}
	return nil
}

// terminateDuplicates keeps the oldest machine of each instance. There can be a second one if the lease has moved to
// another node during a launch.
func (t *target) terminateDuplicates(ctx context.Context, all fleet) (err error) {
	for _, machines := range all {
		if kept := t.firstExisting(machines); kept != nil {
			err = errors.Join(err, t.terminate(ctx, machines[slices.Index(machines, kept)+1:]...))
		}
	}
	return err
}
