package ensembles_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
)

// withEnsemble runs a subtest in a world whose members are ready.
func withEnsemble(t *testing.T, name string, test func(*world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, core.LevelVerified)
			w.apply("1")
			w.settle()
			test(w)
		})
	})
}

func (w *world) wantRefusal(set core.Set, want string) {
	w.Helper()
	if _, err := w.engine.Plan(w.Context(), ann, set); err == nil || !strings.Contains(err.Error(), want) {
		w.Errorf("got %v, want %q", err, want)
	}
}

func plain(name string) core.Set {
	d := release("1", 3).Services[0]
	d.Name, d.Spec.Ensemble = name, nil
	return core.Set{Services: []core.Declared{d}}
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newWorld(t, core.LevelKeeping).wantRefusal(release("1", 3), "an ensemble block")

		w := newWorld(t, core.LevelVerified)
		w.wantRefusal(release("1", 1), "2 to 9 members")
		w.wantRefusal(release("1", 5), "needs 5 machines, and 3 nodes can run it")
		w.must(w.engine.Apply(w.Context(), ann, plain("db"), nil))
		w.wantRefusal(release("1", 3), "is taken by a service")
	})
	withEnsemble(t, "beside an ensemble", func(w *world) {
		w.wantRefusal(release("1", 2), "its size cannot change")
		w.wantRefusal(core.Set{Services: release("2", 3).Services[:2]}, "cannot change without db-3")
		w.wantRefusal(plain("db-1"), "cannot change without db-2")
		w.wantRefusal(plain("db"), "is taken by the ensemble")
		w.wantRefusal(core.Set{Environments: []core.DeclaredEnvironment{{Name: "all", Services: []string{"db"}}}},
			"members take turns")
	})
}

func TestCrashingFirstStartEndsWithAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, set := newWorld(t, core.LevelVerified), release("crashes", 3)
		for i := range set.Services {
			set.Services[i].Spec.Rollout.ProgressDeadline = core.Duration(48 * time.Hour)
		}
		wantPhase := func(want core.RolloutPhase) {
			t.Helper()
			w.pass(20 * time.Second)
			if r, _ := state.Rollouts.Get(w.state.View(), "db-1/1"); r.Phase != want {
				t.Errorf("the rollout of db-1 is %s, want %s", r.Phase, want)
			}
		}

		w.must(w.engine.Apply(w.Context(), ann, set, nil))
		wantPhase(core.RolloutVerifying)
		w.update(func(tx *state.Tx) {
			r, _ := state.Rollouts.Get(tx, "db-2/1")
			r.AbortAsked = "it gives up"
			state.Rollouts.Put(tx, r.ID(), r)
		})
		wantPhase(core.RolloutFailed)
	})
}

func TestPrimaryGoesLast(t *testing.T) {
	for name, cause := range map[string]func(*world){
		"a release": func(w *world) { w.apply("2") },
		"a restart": func(w *world) { w.must(w.engine.Restart(w.Context(), ann, "db")) },
		"drift, first on the primary": func(w *world) {
			for _, service := range members {
				w.programs[service].drifted = true
				w.pass(10 * time.Second)
			}
		},
	} {
		withEnsemble(t, name, func(w *world) {
			cause(w)
			w.settle()
			if len(w.stops) != 3 || w.stops[2] != "db-1" {
				w.Errorf("%v have stopped, want db-1 as the third", w.stops)
			}
		})
	}
}

func TestBadRelease(t *testing.T) {
	withEnsemble(t, "reaches one member", func(w *world) {
		w.apply("bad")
		w.settle()
		for _, service := range members {
			want := "of another member has failed"
			if slices.Equal(w.reached["bad"], []string{service}) {
				want = service + " is not ready"
			}
			r, _ := state.Rollouts.Get(w.state.View(), service+"/2")
			if r.Failure == nil || !strings.Contains(r.Failure.Message, want) {
				w.Errorf("%s is %s with %+v, want %q", r.ID(), r.Phase, r.Failure, want)
			}
		}
	})
	withEnsemble(t, "is repaired although no member is ready", func(w *world) {
		for _, p := range w.programs {
			p.version = "bad"
		}
		w.pass(time.Second)
		w.apply("2")
		w.settle()
	})
}

func TestDeadNode(t *testing.T) {
	withEnsemble(t, "a release waits without a deadline, and writes nothing", func(w *world) {
		dead := w.programs["db-3"].node
		w.cut[dead] = time.Now()
		w.apply("2")
		w.pass(10 * time.Second)
		seq := w.state.View().Seq()
		w.pass(time.Minute)
		if len(w.stops) > 0 || w.state.View().Seq() != seq || !strings.Contains(w.waits(), "instar cluster remove "+dead) {
			w.Fatalf("%v have stopped, with %d records:\n%s", w.stops, w.state.View().Seq()-seq, w.waits())
		}

		clear(w.cut)
		w.settle()
		if len(w.reached["2"]) != 3 {
			w.Errorf("the release has reached %v", w.reached["2"])
		}
	})
}

// Whatever overlaps, the judge of the world is content, a bad release reaches one member, and all comes to rest.
func TestRandomOperator(t *testing.T) {
	soak.Only(t)
	for seed := range uint64(250) {
		withEnsemble(t, fmt.Sprint(seed), func(w *world) {
			random := rand.New(rand.NewPCG(seed, 0))
			for step := range 12 {
				w.disturb(random, step)
				w.pass(tick << random.IntN(6))
			}

			clear(w.cut)
			for _, node := range nodes {
				w.drain(node, nil)
			}
			w.settle()
			for version, reached := range w.reached {
				if strings.HasPrefix(version, "bad") && len(reached) > 1 {
					w.Errorf("%s has reached %v", version, reached)
				}
			}
		})
	}
}

// disturb does one random thing. The engine may refuse a command, such as a restart during a rollout.
func (w *world) disturb(random *rand.Rand, step int) {
	kinds := strings.Fields("good good bad rollback restart drift drain undo cut heal leader")
	kind, i := kinds[random.IntN(len(kinds))], random.IntN(3)
	w.Logf("%s %s %d, after\n%s", time.Now().Format("04:05.0"), kind, i+1, w.waits())
	switch kind {
	case "good", "bad":
		w.apply(fmt.Sprint(kind, step))
	case "rollback":
		_, _ = w.engine.Rollback(w.Context(), ann, "db", 0)
	case "restart":
		_, _ = w.engine.Restart(w.Context(), ann, members[i])
	case "drift":
		for _, p := range w.programs {
			p.drifted = true
		}
	case "drain":
		w.drain(nodes[i], &core.Drain{Since: time.Now(), Interrupt: step%2 == 0})
	case "undo":
		for _, node := range nodes {
			w.drain(node, nil)
		}
	case "cut":
		w.cut = map[string]time.Time{nodes[i]: time.Now()}
	case "heal":
		clear(w.cut)
	case "leader":
		w.replaceLeader()
	}
}
