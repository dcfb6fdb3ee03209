package checkpoint

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// locate returns the record of a point, and its time.
func (c *Commands) locate(ctx context.Context, p core.Point) (uint64, time.Time, error) {
	set := 0
	for _, given := range []bool{p.Checkpoint != "", p.Seq != 0, !p.Time.IsZero()} {
		if given {
			set++
		}
	}
	if set != 1 {
		return 0, time.Time{}, core.Errorf(core.CodeInvalid,
			"a point needs exactly one of: name of a checkpoint, number of a record, time")
	}
	if p.Checkpoint != "" {
		named, err := state.Checkpoints.Find(c.State.View(), p.Checkpoint)
		if err != nil {
			return 0, time.Time{}, withHint(err, "`instar checkpoint list` lists the checkpoints")
		}
		return named.Seq, named.Time, nil
	}
	if p.Seq != 0 {
		if head := c.History.Seq(); p.Seq > head {
			return 0, time.Time{}, core.Errorf(core.CodeNotFound, "no record %d: the newest is %d", p.Seq, head)
		}
		record, err := c.History.Record(ctx, p.Seq)
		return p.Seq, record.Txn.Meta.When(), err
	}
	seq, err := c.State.SeqAt(ctx, p.Time)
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
func (c *Commands) setAt(ctx context.Context, p core.Point) (seq uint64, set core.Set, err error) {
	seq, _, err = c.locate(ctx, p)
	if err != nil {
		return 0, set, err
	}
	services, err := c.History.List(ctx, core.KindService, "", seq)
	if err != nil {
		return 0, set, fmt.Errorf("services as of record %d: %w", seq, err)
	}
	removed, err := c.removedOfCopies(ctx, seq)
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
		declared, err := c.declaredAt(ctx, &service, revision, seq)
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
			config, err := valueAt[core.Config](ctx, c.History, core.KindConfig, id, seq)
			if err != nil {
				return 0, set, err
			}
			set.Configs = append(set.Configs, config)
		}
	}
	return seq, set, nil
}

func (c *Commands) declaredAt(
	ctx context.Context, service *core.Service, number int, seq uint64,
) (core.Declared, error) {
	revision, err := valueAt[core.Revision](ctx, c.History, core.KindRevision, core.RevisionID(service.Name, number), seq)
	if err != nil {
		return core.Declared{}, err
	}
	declared := core.Declared{Name: service.Name, Count: service.Count, Spec: revision.Spec}
	declared.IgnoreErrors = service.IgnoreErrors
	switch scaling, err := valueAt[core.Scaling](ctx, c.History, core.KindScaling, service.Name, seq); {
	case core.IsNotFound(err):
		declared.NoScale = true
	case err != nil:
		return core.Declared{}, err
	default:
		declared.Scale = &scaling.Spec
	}
	switch patching, err := valueAt[core.Patching](ctx, c.History, core.KindPatching, service.Name, seq); {
	case core.IsNotFound(err):
		declared.NoPatch = true
	case err != nil:
		return core.Declared{}, err
	default:
		declared.Patch = &patching.Spec
	}
	return declared, nil
}

func valueAt[T any](ctx context.Context, h core.Reader, kind core.Kind, id string, seq uint64) (T, error) {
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

// removedOfCopies returns the services that belonged to a copy as of a record, and are deleted now. A return leaves
// them out: they have lost their secrets and volumes, and would come back without the end and the guards of their copy.
func (c *Commands) removedOfCopies(ctx context.Context, seq uint64) (map[string]bool, error) {
	stored, err := c.History.List(ctx, core.KindEnvironment, "", seq)
	if err != nil {
		return nil, fmt.Errorf("environments as of record %d: %w", seq, err)
	}
	view, removed := c.State.View(), map[string]bool{}
	for i := range stored {
		var was core.Environment
		if err := json.Unmarshal(stored[i].Value, &was); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "environment %q as of record %d: %w", stored[i].ID, seq, err)
		}
		for _, name := range was.AllServices() {
			if svc, exists := state.Services.Get(view, name); was.CopyOf != "" && (!exists || svc.Deleting) {
				removed[name] = true
			}
		}
	}
	return removed, nil
}
