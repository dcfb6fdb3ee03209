package features_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/state"
)

// overtaken is a store in which something happens between the planning of a transaction and its commit.
type overtaken struct {
	*crashing
	meanwhile func()
}

func (o *overtaken) Propose(ctx context.Context, txn core.Txn) (core.Receipt, error) {
	o.meanwhile()
	return o.crashing.Propose(ctx, txn)
}

// A command destroys an instance at once if it has never been healthy. If the loop puts that instance into a route
// before the command is committed, it needs a drain (I5).
func TestCommandDrainsWhatTheLoopHasJustListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 1))
		w.rest("shop", 1, 1)

		w.set(func() { w.away = true })
		_, err := w.ops.Scale(w.ctx, ann().WithVerb(core.VerbServiceScale), "shop", 2)
		w.must(err)
		w.until("a second instance", func(*state.View) bool { return len(w.instances()) == 2 })
		both := w.instances()

		slow := state.New(&overtaken{w.store, sync.OnceFunc(func() {
			w.set(func() { w.away = false })
			w.until("the route lists both", func(v *state.View) bool {
				route, _ := state.Routes.Get(v, "shop")
				return len(route.Pools[0].Endpoints) == 2
			})
		})})
		ctx, cancel := context.WithCancel(w.ctx)
		var group sync.WaitGroup
		group.Go(func() { _ = slow.Run(ctx) })
		defer group.Wait()
		defer cancel()
		w.must(slow.Ready(ctx))

		_, err = deploy.New(deploytest.Config(slow)).Scale(ctx, ann().WithVerb(core.VerbServiceScale), "shop", 1)
		w.must(err)
		var desired []core.Desired
		for _, id := range both {
			inst, _ := state.Instances.Get(slow.View(), id)
			desired = append(desired, inst.Desired)
		}
		if !slices.Contains(desired, core.DesiredDrain) || !slices.Contains(desired, core.DesiredRun) {
			t.Errorf("the instances should %v, want that one runs and one drains", desired)
		}
		w.rest("shop", 1, 1)
	})
}
