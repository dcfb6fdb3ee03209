package planning_test

import (
	"context"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// pg-2 has a revision from before it joined, and has got the last release only at the second attempt.
func TestRollbackGivesAllMembersOneDeclaration(t *testing.T) {
	st := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { _ = st.Run(ctx) })
	defer func() { cancel(); group.Wait() }()
	if err := st.Ready(ctx); err != nil {
		t.Fatal(err)
	}

	deploy := func(content string, services ...string) {
		_, err := st.Update(ctx, core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			for _, name := range services {
				svc, _ := state.Services.Get(tx, name)
				n := svc.Revision + 1
				state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Revision: n})
				state.Rollouts.Put(tx, core.RolloutID(name, n), core.Rollout{
					Format: 1, Service: name, Number: n, From: n - 1, To: n, Phase: core.RolloutSucceeded,
				})
				state.Revisions.Put(tx, core.RevisionID(name, n), core.Revision{
					Format: 1, Service: name, Number: n, Digest: core.DigestBytes([]byte(content)),
					Spec: core.Spec{Ensemble: &core.EnsembleSpec{Name: "pg", Size: 2}},
				})
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	deploy("alone", "pg-2")
	deploy("a", "pg-1", "pg-2")
	deploy("half", "pg-1")
	deploy("b", "pg-1")
	deploy("b", "pg-2")

	for _, c := range []struct {
		name, service string
		to, want      int
		isRefused     bool
	}{
		{name: "pg", service: "pg-1", want: 1},
		{name: "pg", service: "pg-2"},
		{name: "pg", service: "pg-2", to: 1, want: 2},
		{name: "pg", service: "pg-2", to: 2, isRefused: true},
		{name: "pg-2", service: "pg-2", to: 1, want: 1},
	} {
		got, err := planning.RollbackGoal(st.View(), c.name, c.service, c.to)
		if got != c.want || (err != nil) != c.isRefused {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}
