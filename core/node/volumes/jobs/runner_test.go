package jobs_test

import (
	"context"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/node/volumes/jobs"
	"github.com/instarhq/instar/core/state"
)

// The store changes after each look at it, as on a busy machine.
func TestJobGetsTheViewThatWantsIt(t *testing.T) {
	st, meta := state.New(coretest.NewStore()), core.Meta{Principal: "test", Verb: "test"}
	var following, working sync.WaitGroup
	following.Go(func() { _ = st.Run(t.Context()) })
	t.Cleanup(following.Wait)
	if err := st.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}

	count := func(r state.Reader) int {
		svc, _ := state.Services.Get(r, "db")
		return svc.Count
	}
	runner := &jobs.Runner{State: st, Meta: meta, Go: working.Go, Ended: func() {}, Logger: hclog.NewNullLogger()}
	runner.Current = func(context.Context) error { return nil }
	runner.View = func() *state.View {
		_, err := st.Update(t.Context(), meta, func(tx *state.Tx) error {
			state.Services.Put(tx, "db", core.Service{Format: core.Format, Name: "db", Count: count(tx) + 1})
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		return st.View()
	}

	var decided, got int
	isWanted := func(r state.Reader) bool {
		decided = count(r)
		return true
	}
	runner.Start(t.Context(), "job", isWanted, func(_ context.Context, view *state.View) jobs.Report {
		got = count(view)
		return nil
	})
	working.Wait()
	if got != decided || got < 2 {
		t.Errorf("the job has view %d, and view %d has wanted it", got, decided)
	}
}
