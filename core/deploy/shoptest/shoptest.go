// Package shoptest has a state with one service, for the tests of the engine and of the packages that it uses.
package shoptest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// Site is a state that a test writes directly.
type Site struct{ State *state.State }

// Declare declares a service that runs an artifact.
func Declare(source string) core.Declared {
	return core.Declared{Name: "shop", Count: 2, Spec: core.Spec{
		Artifact: core.Artifact{Source: source, Digest: core.DigestBytes([]byte(source))},
		Compute:  core.Compute{Driver: "process"},
		Rollout:  core.RolloutSpec{Strategy: core.StrategyBlueGreen, ProgressDeadline: core.Duration(time.Minute)},
	}}
}

// Served returns a state in which revision 2 of the shop has replaced revision 1. The first record has revision 1.
func Served(t *testing.T) *Site {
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
			number, d := number+1, Declare(source)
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
	return &Site{State: st}
}

// Write changes the state.
func (s *Site) Write(t *testing.T, change func(*state.Tx)) {
	t.Helper()
	if _, err := s.State.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"},
		func(tx *state.Tx) error { change(tx); return nil }); err != nil {
		t.Fatal(err)
	}
}

// ServeSpec stores a service whose first revision serves, with its volumes on a node.
// serveSpec stores a service whose first revision serves, with its volumes on a node.
func (s *Site) ServeSpec(t *testing.T, name, node string, spec core.Spec) {
	t.Helper()
	s.Write(t, func(tx *state.Tx) {
		state.Revisions.Put(tx, core.RevisionID(name, 1), core.Revision{
			Format: core.Format, Service: name, Number: 1, Spec: spec,
		})
		state.Services.Put(tx, name, core.Service{
			Format: core.Format, Name: name, Count: 1, Revision: 1, Active: 1, Revisions: 1,
		})
		planning.PutVolumes(tx, name, node, &spec, time.Now())
	})
}
