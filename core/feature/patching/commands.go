package patching

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// keptPatches is the number of finished patches in the store. The log has all.
const keptPatches = 100

// Start plans a patch of services or of nodes, and rolls it out if the request says so.
func (f *Feature) Start(ctx context.Context, meta core.Meta, request core.PatchRequest) (core.Patch, error) {
	if err := mayStart(ctx, &request); err != nil {
		return core.Patch{}, err
	}
	if meta.Principal != patch.Principal { // automatic patches look again after each comparison
		if err := f.awaitComparison(ctx, &request); err != nil {
			return core.Patch{}, err
		}
	}

	if request.AllNodes || len(request.Nodes) > 0 {
		if request.Derive {
			return core.Patch{}, core.Errorf(core.CodeInvalid, "only artifacts of services can be derived, not machines")
		}
		return f.startNodes(ctx, meta, &request)
	}
	return f.startServices(ctx, meta, request)
}

// advance takes the next steps of a patch. It returns when to call it again; zero: when the state changes.
func (f *Feature) advance(ctx context.Context, id string) (time.Time, error) {
	p, _ := state.Patches.Get(f.State.View(), id)
	if len(p.Nodes) > 0 {
		return f.advanceNodes(ctx, id)
	}
	return f.advanceServices(ctx, id)
}

// Run rolls out a planned patch, or changes the options of a running one.
func (f *Feature) Run(ctx context.Context, meta core.Meta, id string, options core.PatchOptions) (core.Patch, error) {
	if err := mayChangePatch(ctx, f.State.View(), id); err != nil {
		return core.Patch{}, err
	}
	return f.changePatch(ctx, meta, id, func(tx *state.Tx, p *core.Patch) error {
		if p.State.Over() {
			return core.Errorf(core.CodeConflict, "patch %s has ended: %s", id, p.State).WithObject(core.KindPatch, id).
				WithHint("plan a new one: `instar patch plan`")
		}
		for i := range p.Steps {
			if err := admission.CheckMayPatch(tx, identity.CallerOf(ctx), p.Steps[i].Service); err != nil {
				return err
			}
		}
		p.State, p.AnyTime = core.PatchRunning, p.AnyTime || options.AnyTime
		if len(p.Nodes) > 0 {
			p.Interrupt = p.Interrupt || options.Interrupt
		} else {
			p.AtOnce = cmp.Or(options.AtOnce, p.AtOnce)
		}
		return nil
	})
}

// Cancel prevents further steps. Rollouts in progress continue, and `instar rollout abort` aborts them. A running
// command of a node continues, too.
func (f *Feature) Cancel(ctx context.Context, meta core.Meta, id string) (core.Patch, error) {
	if err := mayChangePatch(ctx, f.State.View(), id); err != nil {
		return core.Patch{}, err
	}
	return f.changePatch(ctx, meta, id, func(tx *state.Tx, p *core.Patch) error {
		f.executeOrders(tx, p, patch.CancelNodes(p, meta.Principal, f.Now()))
		for i := range p.Steps {
			if s := &p.Steps[i]; s.State == core.StepReady || s.State == core.StepScanning {
				s.State, s.Note = core.StepSkipped, "cancelled by "+meta.Principal
			}
		}
		if p.State != core.PatchDone &&
			!slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool { return !s.State.Over() }) &&
			!slices.ContainsFunc(p.Nodes, func(n core.PatchNode) bool { return !n.State.Over() }) {
			p.State, p.Ended = core.PatchCancelled, f.Now().UTC().Round(0)
		}
		return nil
	})
}

func (f *Feature) changePatch(
	ctx context.Context, meta core.Meta, id string, change func(*state.Tx, *core.Patch) error,
) (p core.Patch, err error) {
	_, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		var ok bool
		p, ok = state.Patches.Get(tx, id)
		if !ok {
			return core.Errorf(core.CodeNotFound, "no patch %q", id).WithObject(core.KindPatch, id).
				WithHint("`instar patch list` lists the patches")
		}
		was := p
		p.Steps, p.Nodes = slices.Clone(p.Steps), slices.Clone(p.Nodes)
		if err := change(tx, &p); err != nil || samePatch(&was, &p) {
			return err
		}
		state.Patches.Put(tx, id, p)
		return nil
	})
	return p, err
}

// forgetPatches deletes the oldest finished patches.
func forgetPatches(tx *state.Tx) {
	var over []core.Patch
	for _, p := range state.Patches.All(tx) {
		if p.State.Over() {
			over = append(over, p)
		}
	}
	if len(over) <= keptPatches {
		return
	}
	slices.SortFunc(over, func(a, b core.Patch) int {
		return cmp.Compare(state.Patches.Created(tx, a.ID), state.Patches.Created(tx, b.ID))
	})
	for i := range over[:len(over)-keptPatches] {
		state.Patches.Delete(tx, over[i].ID)
	}
}

// mayStart refuses a deployer a patch of nodes, of all services, or of services outside its token.
func mayStart(ctx context.Context, request *core.PatchRequest) error {
	caller := identity.CallerOf(ctx)
	if request.AllNodes || len(request.Nodes) > 0 {
		if err := mayPatchNodes(ctx); err != nil {
			return err
		}
	}
	if caller.Role == core.AccessDeployer && len(request.Services) == 0 {
		return core.Errorf(core.CodeDenied, "%s may not patch all services", caller.Principal).
			WithHint("name services of your token")
	}
	for _, service := range request.Services {
		if err := caller.CheckScope(service); err != nil {
			return err
		}
	}
	return nil
}

// mayPatchNodes refuses a deployer the patching of machines, because other services run on them, too.
func mayPatchNodes(ctx context.Context) error {
	if c := identity.CallerOf(ctx); c.Role == core.AccessDeployer {
		return core.Errorf(core.CodeDenied, "%s may not bring nodes up to date", c.Principal).
			WithHint("operators and administrators may")
	}
	return nil
}

// mayChangePatch refuses a deployer a patch of nodes or of services outside its token.
func mayChangePatch(ctx context.Context, r state.Reader, id string) error {
	p, _ := state.Patches.Get(r, id)
	if len(p.Nodes) > 0 {
		return mayPatchNodes(ctx)
	}
	for _, s := range p.Steps {
		if err := identity.CallerOf(ctx).CheckScope(s.Service); err != nil {
			return err
		}
	}
	return nil
}

func samePatch(a, b *core.Patch) bool {
	sameOptions := a.AnyTime == b.AnyTime && a.Interrupt == b.Interrupt && a.AtOnce == b.AtOnce
	return sameOptions && a.State == b.State && a.Wave == b.Wave &&
		slices.EqualFunc(a.Steps, b.Steps, func(x, y core.PatchStep) bool {
			return x.State == y.State && x.Note == y.Note && x.Rollout == y.Rollout && x.Wave == y.Wave &&
				slices.Equal(x.Fixes, y.Fixes) && x.To == y.To
		}) && slices.EqualFunc(a.Nodes, b.Nodes, func(x, y core.PatchNode) bool {
		return x.State == y.State && x.Note == y.Note && x.Drained == y.Drained && x.Resumed == y.Resumed &&
			slices.Equal(x.Left, y.Left) && x.Since.Equal(y.Since)
	})
}
