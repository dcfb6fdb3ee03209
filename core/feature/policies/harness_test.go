package policies_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/deploy/deploytest"
	"github.com/instarhq/instar/core/feature/patching"
	"github.com/instarhq/instar/core/feature/policies"
	"github.com/instarhq/instar/core/state"
)

// leader has the engine, and the features that decide what it admits.
type leader struct {
	*deploy.Engine
	state    *state.State
	history  *coretest.Store
	policies *policies.Feature
	patching *patching.Feature
	now      func() time.Time
}

func newLeader(st *state.State, store *coretest.Store) *leader {
	o := &leader{state: st, history: store, now: time.Now}
	now := func() time.Time { return o.now() }
	config := deploytest.Config(st)
	config.Now = now
	o.Engine = deploy.New(config)
	o.policies = &policies.Feature{State: st, Engine: o.Engine, History: store, Now: now}
	o.patching = &patching.Feature{State: st, Engine: o.Engine, Now: now}
	return o
}

// served is a leader with a state in which revision 2 of the shop has replaced revision 1. The first record has
// revision 1.
func served(t *testing.T) *leader {
	t.Helper()
	store := coretest.NewStore()
	st := state.New(store)
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	for number, source := range []string{"one", "two"} {
		_, err := st.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			number, d := number+1, shop(source)
			digest, err := core.DigestJSON(d.Spec)
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"),
				core.Driver{Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0"})
			state.Revisions.Put(tx, core.RevisionID("shop", number),
				core.Revision{Format: core.Format, Service: "shop", Number: number, Digest: digest, Spec: d.Spec})
			state.Services.Put(tx, "shop",
				core.Service{
					Format: core.Format, Name: "shop", Count: d.Count, Revision: number, Active: number, Revisions: number,
				})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return newLeader(st, store)
}

// shop declares a service that runs an artifact.
func shop(source string) core.Declared {
	return core.Declared{Name: "shop", Count: 2, Spec: core.Spec{
		Artifact: core.Artifact{Source: source, Digest: core.DigestBytes([]byte(source))},
		Compute:  core.Compute{Driver: "process"},
		Rollout:  core.RolloutSpec{Strategy: core.StrategyBlueGreen, ProgressDeadline: core.Duration(time.Minute)},
	}}
}

func declare(source string) core.Set {
	d := shop(source)
	d.Spec.Artifact.Digest = ""
	return core.Set{Services: []core.Declared{d}}
}

var ann = core.Meta{Principal: "local:ann", Verb: "test", Reason: "because"}

// put writes into the state of a leader.
func put(t *testing.T, o *leader, fn func(tx *state.Tx)) {
	t.Helper()
	if _, err := o.state.Update(t.Context(), ann, func(tx *state.Tx) error { fn(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}
