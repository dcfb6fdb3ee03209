package ensembles_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/ensembles"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

func renamed(name string) core.Set {
	set := release("1", 3)
	for i := range set.Services {
		set.Services[i].Name, set.Services[i].Spec.Ensemble.Name = core.EnsembleMemberName(name, i+1), name
	}
	return set
}

// wantWarnings counts the warnings of a plan that have a text.
func (w *world) wantWarnings(ctx context.Context, set core.Set, text string, want int) {
	w.Helper()
	plan, err := w.engine.Plan(ctx, ann, set)
	w.must(nil, err)

	var all []string
	for _, service := range plan.Services {
		all = append(all, service.Warnings...)
	}
	if got := strings.Count(strings.Join(all, "\n"), text); got != want {
		w.Errorf("want %d warnings with %q, got %q", want, text, all)
	}
}

func TestPlanNamesTheDataOfARenamedEnsemble(t *testing.T) {
	const old = "db-1/data, db-2/data and db-3/data"
	withEnsemble(t, "db becomes sql", func(w *world) {
		w.wantWarnings(w.Context(), renamed("sql"), old, 1)

		both := core.Set{Services: append(release("1", 3).Services, renamed("sql").Services...)}
		w.wantWarnings(w.Context(), both, old, 0)

		other := renamed("cache")
		for i := range other.Services {
			other.Services[i].Spec.Ports = []core.Port{{Name: "redis"}}
		}
		w.wantWarnings(w.Context(), other, old, 0)

		limited := identity.Caller{Principal: "token:ci", Role: core.AccessDeployer, Services: []string{"sql*"}}
		limited.LimitReads = true
		w.wantWarnings(identity.WithCaller(w.Context(), limited), renamed("sql"), "db-1", 0)
	})
}

func TestPlanWarnsOfCallsThatMove(t *testing.T) {
	calling := func(name string) core.Spec {
		return core.Spec{Names: map[string]string{"pg-1": name + "-1", "pg-2": name + "-2"}}
	}
	for _, c := range []struct{ from, to, want string }{
		{"db", "sql", "from the ensemble db to the ensemble sql"},
		{"sql", "db", "to the OLDER ensemble db"},
		{"db", "db", ""},
	} {
		withEnsemble(t, c.from+" to "+c.to, func(w *world) {
			w.stopLeader()
			w.must(w.engine.Apply(w.Context(), ann, renamed("sql"), nil))
			w.update(func(tx *state.Tx) {
				vol, _ := state.Volumes.Get(tx, "db-1/data")
				vol.Service, vol.Created = "sql-1", time.Now()
				state.Volumes.Put(tx, vol.ID(), vol)
				state.Services.Put(tx, "web", core.Service{Format: core.Format, Name: "web", Active: 1})
				state.Revisions.Put(tx, "web/1",
					core.Revision{Format: core.Format, Service: "web", Number: 1, Spec: calling(c.from)})
			})

			set, warnings := core.Set{Services: []core.Declared{{Name: "web", Spec: calling(c.to)}}}, map[string][]string{}
			w.must(nil, ensembles.Check(w.Context(), w.state.View(), &set, warnings))
			if got := warnings["web"]; len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
				w.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
