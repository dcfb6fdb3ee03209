package terraform

import (
	"cmp"
	"context"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/terraform-exec/tfexec"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// lookForDrift compares each instance with what its provider has, one after the other, until the target is closed.
func (t *target) lookForDrift() {
	ctx := t.Calls.Context()
	for {
		t.mu.Lock()
		every, _ := t.config.driftEvery() // configure has checked it
		t.mu.Unlock()
		pause := every
		if every == 0 {
			pause = time.Minute // until it is configured
		}
		if retry.Pause(ctx, pause) != nil {
			return
		}
		if every == 0 {
			continue
		}
		for _, i := range t.all() {
			if err := t.checkDrift(ctx, i); err != nil && ctx.Err() == nil {
				t.log.Warn("an instance cannot be compared with its provider", "instance", i.record.Spec.ID, "error", err)
			}
		}
	}
}

// checkDrift compares one instance. Destroy interrupts it.
func (t *target) checkDrift(ctx context.Context, i *instance) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	unlock, err := t.IDs.Lock(ctx, i.record.Spec.ID)
	if err != nil {
		return err
	}
	defer unlock()
	if t.find(i.record.Spec.ID) != i || i.view().State != sdk.StateRunning || t.isForeign(i) {
		return nil
	}
	i.mu.Lock()
	i.stopComparing = cancel
	i.mu.Unlock()
	changes, err := t.compare(ctx, i)
	if ctx.Err() == nil && i.noteDrift(changes, err) {
		t.Watchers.Changed(i.view())
	}
	return err
}

// noteDrift stores the result of a comparison, and reports whether it is new. After a failure the known changes stay.
func (i *instance) noteDrift(changes []string, failure error) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	before := *cmp.Or(i.drift, &sdk.Drift{})
	next := sdk.Drift{Changes: before.Changes, Since: before.Since}
	if failure != nil {
		next.Unknown = failure.Error()
	} else if !slices.Equal(before.Changes, changes) {
		next.Changes, next.Since = changes, time.Now().UTC()
	}

	i.drift = &next
	if len(next.Changes) == 0 && next.Unknown == "" {
		i.drift = nil
	}
	return next.Unknown != before.Unknown || !slices.Equal(next.Changes, before.Changes)
}

// compare returns a sentence for each resource that has changed, and that terraform would change back. Providers also
// report values that they compute, such as the time of the last use. These are not drift.
func (t *target) compare(ctx context.Context, i *instance) ([]string, error) {
	j, err := t.job(i, false)
	if err != nil {
		return nil, err
	}
	out := &output{log: io.Discard}
	tf, err := j.open(ctx, out)
	if err != nil {
		return nil, err
	}
	if exists, err := j.selectRemote(ctx, tf); !exists {
		return nil, err
	}
	if err := j.unseal(); err != nil {
		return nil, err
	}
	defer func() {
		if err := j.removeState(); err != nil {
			t.log.Error("the plain state of an instance cannot be removed", "instance", i.record.Spec.ID, "error", err)
		}
	}()
	if _, err := tf.PlanJSON(ctx, out, tfexec.Lock(false)); err != nil {
		return nil, sdk.Unavailable(0, "%s", out.explain(err))
	}
	var changes []string
	for _, c := range out.drifted {
		if slices.Contains(out.planned, c.Resource.Address) {
			changes = append(changes, driftText(c.Resource.Address, c.Action))
		}
	}
	slices.Sort(changes)
	return changes, nil
}
