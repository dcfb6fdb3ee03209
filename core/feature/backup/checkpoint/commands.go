// Package checkpoint names points of the log, and returns all services to such a point. A return is an ordinary change:
// it begins rollouts, and the log goes on.
package checkpoint

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/state"
)

// History reads earlier versions and records from the local replica.
type History interface {
	core.Reader
	core.Feed
	Record(ctx context.Context, seq uint64) (core.Record, error)
}

// Commands has the commands and routes for checkpoints. All fields are required.
type Commands struct {
	State   *state.State
	Engine  *deploy.Engine
	History History
	Now     func() time.Time
}

// Create names a point of the log; the zero Point is the newest record. A checkpoint cannot be changed: an existing
// name is CodeConflict.
func (c *Commands) Create(ctx context.Context, meta core.Meta, name string, at core.Point) (core.Receipt, error) {
	if err := core.CheckName("checkpoint", name); err != nil {
		return core.Receipt{}, err
	}
	if at == (core.Point{}) {
		at.Seq = c.State.View().Seq()
	}
	seq, when, err := c.locate(ctx, at)
	if err != nil {
		return core.Receipt{}, err
	}
	return c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if old, exists := state.Checkpoints.Get(tx, name); exists {
			return core.Errorf(core.CodeConflict, "checkpoint %q already exists, at record %d", name, old.Seq).
				WithObject(core.KindCheckpoint, name)
		}
		state.Checkpoints.Put(tx, name, core.Checkpoint{
			Format: core.Format, Name: name, Seq: seq, Time: when, Created: c.Now().UTC().Round(0), By: meta.Principal,
			Reason: meta.Reason,
		})
		return nil
	})
}

// Delete deletes the name; the log does not change.
func (c *Commands) Delete(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.Checkpoints.Find(tx, name); err != nil {
			return err
		}
		state.Checkpoints.Delete(tx, name)
		return nil
	})
}

// PlanReturn returns the changes that a return to a point would make. It writes nothing.
func (c *Commands) PlanReturn(ctx context.Context, meta core.Meta, to core.Point) (core.Return, error) {
	seq, set, err := c.setAt(ctx, to)
	if err != nil {
		return core.Return{}, err
	}
	view := c.State.View()
	replaced, err := replaceDestroyedValues(view, &set)
	if err != nil {
		return core.Return{}, err
	}
	plan, err := c.Engine.Preview(ctx, deploy.Change{Meta: meta, Set: set, Derived: true})
	if err != nil {
		return core.Return{}, err
	}
	applied := core.Applied{Plan: &plan, Warnings: warnOfData(view, set)}
	_, when, err := c.locate(ctx, to)
	return core.Return{Applied: applied, Seq: seq, Time: when, Newer: newerThan(view, set), Replaced: replaced}, err
}

// warnOfData says that the volumes of a set do not return with it.
func warnOfData(r state.Reader, set core.Set) (warnings []string) {
	for _, d := range set.Services {
		for _, v := range d.Spec.Volumes {
			switch vol, isKnown := state.Volumes.Get(r, v.ID(d.Name)); {
			case !isKnown || v.From != "":
			case vol.Exists() || v.Source != "":
				warnings = append(warnings, "volume "+vol.ID()+" keeps its current data: a checkpoint has none")
			default:
				warnings = append(warnings, "volume "+vol.ID()+" was removed, and starts EMPTY: a checkpoint has no data")
			}
		}
	}
	return warnings
}

// ReturnOptions are the options of a return.
type ReturnOptions struct {
	DeleteNewer    bool // delete the services that did not exist then
	CurrentSecrets bool // a service gets the current value of a secret if its value has been destroyed since
}

// Return returns all services to their revision and count at a point of the log, also those that were deleted since. It
// is one transaction that begins ordinary rollouts. The artifacts are pinned already. Newer services stay, or are
// deleted afterwards, in a transaction of their own.
func (c *Commands) Return(
	ctx context.Context, meta core.Meta, to core.Point, options ReturnOptions,
) (core.Return, error) {
	seq, set, err := c.setAt(ctx, to)
	if err != nil {
		return core.Return{}, err
	}
	replaced, err := replaceDestroyedValues(c.State.View(), &set)
	if err != nil {
		return core.Return{}, err
	}
	if len(replaced) > 0 && !options.CurrentSecrets {
		return core.Return{}, errDestroyedValues(replaced)
	}
	applied, err := c.Engine.Submit(ctx, deploy.Change{
		Meta: meta, Set: set, Reason: "return to " + pointText(to), Derived: true,
	})
	if err != nil {
		return core.Return{}, err
	}
	out := core.Return{Applied: applied, Seq: seq, Newer: newerThan(c.State.View(), set), Replaced: replaced}
	if !options.DeleteNewer || len(out.Newer) == 0 {
		return out, nil
	}
	out.Warnings = admission.EffectsOfDelete(c.State.View(), out.Newer...)
	if meta.RequestID != "" {
		meta.RequestID += "/delete"
	}
	_, err = c.Engine.Update(ctx, meta, func(tx *state.Tx) error { return c.Engine.DeleteIn(ctx, tx, out.Newer...) })
	if err != nil {
		return out, fmt.Errorf("the return has begun, but the services that are newer than %s stay: %w", pointText(to), err)
	}
	return out, nil
}

func pointText(p core.Point) string {
	switch {
	case p.Checkpoint != "":
		return "checkpoint " + p.Checkpoint
	case p.Seq != 0:
		return fmt.Sprintf("record %d", p.Seq)
	}
	return p.Time.UTC().Format(time.RFC3339Nano)
}

// newerThan returns the services that are not in a set.
func newerThan(r state.Reader, set core.Set) []string {
	var out []string
	for name, service := range state.Services.All(r) {
		if !service.Deleting && !slices.ContainsFunc(set.Services, func(d core.Declared) bool { return d.Name == name }) {
			out = append(out, name)
		}
	}
	return out
}

// replaceDestroyedValues gives the services of an earlier set the current value of each secret whose value has been
// destroyed since.
func replaceDestroyedValues(r state.Reader, set *core.Set) (replaced []core.ReplacedValue, err error) {
	for i := range set.Services {
		d := &set.Services[i]
		for j := range d.Spec.Secrets {
			pin := &d.Spec.Secrets[j]
			if then, exists := state.SecretValues.Get(r, core.SecretValueID(pin.Name, pin.Number)); exists &&
				then.Destroyed.IsZero() {
				continue
			}
			secret, _ := state.Secrets.Get(r, pin.Name)
			current, exists := state.SecretValues.Get(r, core.SecretValueID(pin.Name, secret.Value))
			if !exists {
				return nil, core.Errorf(core.CodeNotFound, "service %q used the secret %q then, which has no value any more",
					d.Name, pin.Name).
					WithObject(core.KindSecret, pin.Name).
					WithHint("set it first: instar secret set %s -service %s < FILE", pin.Name, d.Name)
			}
			replaced = append(replaced, core.ReplacedValue{
				Service: d.Name, Secret: pin.Name, Destroyed: pin.Number, Current: current.Number,
			})
			pin.Number, pin.ID = current.Number, current.ID
		}
	}
	return replaced, nil
}

// errDestroyedValues refuses a return whose caller has not accepted the current values of secrets.
func errDestroyedValues(replaced []core.ReplacedValue) error {
	parts := make([]string, len(replaced))
	for i, v := range replaced {
		parts[i] = fmt.Sprintf("service %q used value %d of secret %q", v.Service, v.Destroyed, v.Secret)
	}
	return core.Errorf(core.CodeConflict, "values of secrets have been destroyed since: %s", strings.Join(parts, "; ")).
		WithObject(core.KindSecret, replaced[0].Secret).
		WithHint("`instar checkpoint restore NAME` offers the current values instead; in the API, set current_secrets")
}
