package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// History reads earlier versions and records from the local replica.
type History interface {
	core.Reader
	core.Feed
	Record(ctx context.Context, seq uint64) (core.Record, error)
}

// CreateCheckpoint names a point of the log; the zero Point is the newest record. A checkpoint cannot be changed: an existing name is
// CodeConflict.
func (e *Engine) CreateCheckpoint(ctx context.Context, meta core.Meta, name string, at core.Point) (core.Receipt, error) {
	if err := core.CheckName("checkpoint", name); err != nil {
		return core.Receipt{}, err
	}
	if at == (core.Point{}) {
		at.Seq = e.state.View().Seq()
	}
	seq, when, err := e.locate(ctx, at)
	if err != nil {
		return core.Receipt{}, err
	}
	return e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if old, exists := state.Checkpoints.Get(tx, name); exists {
			return core.Errorf(core.CodeConflict, "checkpoint %q already exists, at record %d", name, old.Seq).WithObject(core.KindCheckpoint, name)
		}
		state.Checkpoints.Put(tx, name, core.Checkpoint{
			Format: core.Format, Name: name, Seq: seq, Time: when, Created: e.now().UTC().Round(0), By: meta.Principal, Reason: meta.Reason,
		})
		return nil
	})
}

// DeleteCheckpoint deletes the name; the log does not change.
func (e *Engine) DeleteCheckpoint(ctx context.Context, meta core.Meta, name string) (core.Receipt, error) {
	return e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if _, err := state.Checkpoints.Find(tx, name); err != nil {
			return err
		}
		state.Checkpoints.Delete(tx, name)
		return nil
	})
}

// PlanReturn returns the changes that a return to a point would make. It writes nothing.
func (e *Engine) PlanReturn(ctx context.Context, meta core.Meta, to core.Point) (core.Return, error) {
	seq, set, err := e.setAt(ctx, to)
	if err != nil {
		return core.Return{}, err
	}
	view := e.state.View()
	replaced, err := replaceDestroyedValues(view, &set)
	if err != nil {
		return core.Return{}, err
	}
	plan, err := e.Preview(ctx, Change{Meta: meta, Set: set, Derived: true})
	if err != nil {
		return core.Return{}, err
	}
	return core.Return{Applied: core.Applied{Plan: &plan}, Seq: seq, Newer: newerThan(view, set), Replaced: replaced}, nil
}

// Return returns all services to their revision and count at a point of the log, also those that were deleted since. It is one transaction that begins
// ordinary rollouts. The artifacts are pinned already. Newer services stay, or are deleted afterwards, each in its own transaction.
func (e *Engine) Return(ctx context.Context, meta core.Meta, to core.Point, deleteNewer bool) (core.Return, error) {
	return e.returnTo(ctx, meta, to, returnOptions{deleteNewer: deleteNewer})
}

// ReturnWithCurrentSecrets is Return. If a service used a value of a secret that has been destroyed since, it gets the current value.
func (e *Engine) ReturnWithCurrentSecrets(ctx context.Context, meta core.Meta, to core.Point, deleteNewer bool) (core.Return, error) {
	return e.returnTo(ctx, meta, to, returnOptions{deleteNewer: deleteNewer, currentSecrets: true})
}

type returnOptions struct{ deleteNewer, currentSecrets bool }

func (e *Engine) returnTo(ctx context.Context, meta core.Meta, to core.Point, options returnOptions) (core.Return, error) {
	seq, set, err := e.setAt(ctx, to)
	if err != nil {
		return core.Return{}, err
	}
	replaced, err := replaceDestroyedValues(e.state.View(), &set)
	if err != nil {
		return core.Return{}, err
	}
	if len(replaced) > 0 && !options.currentSecrets {
		return core.Return{}, errDestroyedValues(replaced)
	}
	applied, err := e.Submit(ctx, Change{Meta: meta, Set: set, Reason: "return to " + pointText(to), Derived: true})
	if err != nil {
		return core.Return{}, err
	}
	out := core.Return{Applied: applied, Seq: seq, Newer: newerThan(e.state.View(), set), Replaced: replaced}
	if !options.deleteNewer {
		return out, nil
	}
	for _, name := range out.Newer {
		each := meta
		if each.RequestID != "" {
			each.RequestID += "/" + name
		}
		if _, err := e.Delete(ctx, each, name); err != nil {
			return out, fmt.Errorf("service %q, which is newer than %s: %w", name, pointText(to), err)
		}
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

// locate returns the record of a point, and its time.
func (e *Engine) locate(ctx context.Context, p core.Point) (uint64, time.Time, error) {
	if e.history == nil {
		return 0, time.Time{}, core.Errorf(core.CodeUnsupported, "this node has no history")
	}
	set := 0
	for _, given := range []bool{p.Checkpoint != "", p.Seq != 0, !p.Time.IsZero()} {
		if given {
			set++
		}
	}
	if set != 1 {
		return 0, time.Time{}, core.Errorf(core.CodeInvalid, "a point needs exactly one of: name of a checkpoint, number of a record, time")
	}
	if p.Checkpoint != "" {
		c, err := state.Checkpoints.Find(e.state.View(), p.Checkpoint)
		if err != nil {
			return 0, time.Time{}, withHint(err, "`instar checkpoint list` lists the checkpoints")
		}
		return c.Seq, c.Time, nil
	}
	if p.Seq != 0 {
		if head := e.history.Seq(); p.Seq > head {
			return 0, time.Time{}, core.Errorf(core.CodeNotFound, "no record %d: the newest is %d", p.Seq, head)
		}
		record, err := e.history.Record(ctx, p.Seq)
		return p.Seq, record.Txn.Meta.Time, err
	}
	seq, err := e.state.SeqAt(ctx, p.Time)
	if err != nil {
		return 0, time.Time{}, err
	}
	return seq, p.Time, nil
}

func withHint(err error, format string, args ...any) error {
	if e, ok := core.AsError(err); ok {
		return e.WithHint(format, args...)
	}
	return err
}

// setAt returns the declarations of all services at a point.
func (e *Engine) setAt(ctx context.Context, p core.Point) (seq uint64, set core.Set, err error) {
	if seq, _, err = e.locate(ctx, p); err != nil {
		return 0, set, err
	}
	services, err := e.history.List(ctx, core.KindService, "", seq)
	if err != nil {
		return 0, set, fmt.Errorf("services as of record %d: %w", seq, err)
	}
	removed, err := e.removedOfCopies(ctx, seq)
	if err != nil {
		return 0, set, err
	}
	services = slices.DeleteFunc(services, func(stored core.Object) bool { return removed[stored.ID] })
	configs := map[string]bool{}
	for i := range services {
		var service core.Service
		if err := json.Unmarshal(services[i].Value, &service); err != nil {
			return 0, set, core.Errorf(core.CodeCorrupt, "service %q as of record %d: %w", services[i].ID, seq, err)
		}
		revision := service.Active
		if service.Deleting || revision == 0 {
			continue // it had no serving revision
		}
		declared, err := e.declaredAt(ctx, &service, revision, seq)
		if err != nil {
			return 0, set, err
		}
		set.Services = append(set.Services, declared)
		for _, m := range declared.Spec.Mounts {
			id := core.ConfigID(m.Config, m.Digest)
			if configs[id] {
				continue
			}
			configs[id] = true
			config, err := valueAt[core.Config](ctx, e.history, core.KindConfig, id, seq)
			if err != nil {
				return 0, set, err
			}
			set.Configs = append(set.Configs, config)
		}
	}
	return seq, set, nil
}

func (e *Engine) declaredAt(ctx context.Context, service *core.Service, number int, seq uint64) (core.Declared, error) {
	revision, err := valueAt[core.Revision](ctx, e.history, core.KindRevision, core.RevisionID(service.Name, number), seq)
	if err != nil {
		return core.Declared{}, err
	}
	declared := core.Declared{Name: service.Name, Count: service.Count, Spec: revision.Spec}
	switch scaling, err := valueAt[core.Scaling](ctx, e.history, core.KindScaling, service.Name, seq); {
	case core.IsNotFound(err):
		declared.NoScale = true
	case err != nil:
		return core.Declared{}, err
	default:
		declared.Scale = &scaling.Spec
	}
	switch patching, err := valueAt[core.Patching](ctx, e.history, core.KindPatching, service.Name, seq); {
	case core.IsNotFound(err):
		declared.NoPatch = true
	case err != nil:
		return core.Declared{}, err
	default:
		declared.Patch = &patching.Spec
	}
	return declared, nil
}

func valueAt[T any](ctx context.Context, h History, kind core.Kind, id string, seq uint64) (T, error) {
	var value T
	object, err := h.Get(ctx, kind, id, seq)
	if err != nil {
		return value, fmt.Errorf("%s %q as of record %d: %w", kind, id, seq, err)
	}
	if err := json.Unmarshal(object.Value, &value); err != nil {
		return value, core.Errorf(core.CodeCorrupt, "%s %q as of record %d: %w", kind, id, seq, err)
	}
	return value, nil
}
