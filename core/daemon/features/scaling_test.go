package features_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestCountFollowsLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		w.scaled(byRequests(40))
		c := customersOf(w, 190)
		c.scales()
		<-time.After(10 * time.Minute)
		c.send(600)
		begun := time.Now()
		w.counts(6)
		if took := time.Since(begun); took > 20*time.Second {
			t.Errorf("it took %s until the desired count was 6", took)
		}
		w.rest("shop", 1, 6)
		c.send(190)
		<-time.After(4 * time.Minute)
		if n := len(w.instances()); n != 6 {
			t.Errorf("%d instances within the window", n)
		}
		w.rest("shop", 1, 2)
		d, _ := state.Decisions.Get(w.state.View(), "shop")
		if len(d.Victims) != 4 || !strings.HasPrefix(d.Text, "6 instances: 190 requests/s ÷ 100 = 1.9, which needs 2") {
			t.Errorf("%+v", d)
		}
		if c.refused > 0 {
			t.Errorf("for %d steps there was no instance for the customers", c.refused)
		}
	})
}

// Another leader in the middle of every window decides as the one before would have, at the same times.
func TestLeadersChangeInTheWindow(t *testing.T) {
	run := func(every time.Duration) (said string) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.apply(version("shop", 1, 2))
			w.rest("shop", 1, 2)
			spec := byRequests(40)
			spec.Out.Window = core.Duration(time.Minute)
			w.scaled(spec)
			c := customersOf(w, 190)
			change := c.scales()
			for _, rate := range []float64{190, 500, 900, 300, 700, 100, 100} {
				c.send(rate)
				for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); {
					<-time.After(min(every, time.Until(end)))
					if every < time.Minute {
						change()
					}
				}
			}
			said = w.counted()
		})
		return said
	}
	want := run(time.Hour)
	if strings.Count(want, "→") < 4 {
		t.Fatalf("too little happens: %s", want)
	}
	for _, every := range []time.Duration{7 * time.Second, 41 * time.Second} {
		if got := run(every); got != want {
			t.Errorf("with another leader every %s: %s\nwith one alone: %s", every, got, want)
		}
	}
}

func TestSourceGoneAtThePeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		w.scaled(byRequests(40))
		c := customersOf(w, 800)
		c.scales()
		w.rest("shop", 1, 8)
		for _, cut := range []func(){
			func() { c.gone = core.Errorf(core.CodeUnavailable, "no node answers") },
			func() { c.gone, c.missing = nil, map[string]string{"n1": "timeout"} },
		} {
			c.edit(cut)
			c.send(100)
			<-time.After(20 * time.Minute)
			if n := len(w.instances()); n != 8 {
				t.Errorf("%d instances while nothing was known", n)
			}
		}
		c.edit(func() { c.missing = nil })
		w.rest("shop", 1, 2)
	})
}

// When all instances fail, there are no requests and no measurements. That must not reduce the count afterwards.
func TestInstancesThatAllFailAtThePeak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		w.scaled(byRequests(40))
		c := customersOf(w, 800)
		c.scales()
		w.rest("shop", 1, 8)
		all := w.instances()
		w.set(func() {
			w.failing["shop-1.tar.gz"] = &core.Failure{Message: "exited with status 1"}
			for _, id := range all {
				w.missing[id] = true
			}
		})
		<-time.After(40 * time.Minute)
		if svc, _ := state.Services.Get(w.state.View(), "shop"); svc.Count != 8 {
			t.Errorf("the desired count is %d after an outage, and it was 8: %s", svc.Count, w.counted())
		}
		w.set(func() { delete(w.failing, "shop-1.tar.gz") })
		<-time.After(6 * time.Minute)
		w.rest("shop", 1, 8)
	})
}

// A new revision in the middle of a rise: green has as many instances as blue needs, nothing goes before the end, and
// a rollback has enough of them.
func TestRolloutInTheMiddleOfTheRise(t *testing.T) {
	for _, strategy := range []core.Strategy{core.StrategyBlueGreen, core.StrategyRolling} {
		t.Run(string(strategy), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.apply(version("shop", 1, 3))
				w.rest("shop", 1, 3)
				w.scaled(byRequests(40))
				c := customersOf(w, 290)
				c.scales()
				<-time.After(6 * time.Minute)
				second := version("shop", 2, 3)
				second.Spec.Rollout.Strategy, second.Spec.Rollout.Bake = strategy, core.Duration(2*time.Minute)
				second.Spec.Rollout.KeepPrevious = core.Duration(20 * time.Minute)
				if strategy == core.StrategyRolling {
					second.Spec.Rollout.KeepPrevious, second.Spec.Rollout.MaxSurge = 0, "25%"
				}
				c.send(900)
				w.apply(second)
				w.counts(9)
				w.phase("shop/2", core.RolloutBaking)
				c.send(100)
				<-time.After(time.Minute)
				if svc, _ := state.Services.Get(w.state.View(), "shop"); svc.Count != 9 {
					t.Errorf("the desired count is %d during the bake", svc.Count)
				}
				c.send(900)
				_, err := w.ops.Rollback(w.ctx, ann(), "shop", 1)
				w.must(err)
				w.rest("shop", 1, 9)
				if c.refused > 0 {
					t.Errorf("for %d steps there was no instance for the customers", c.refused)
				}
				if c.overload > 5 {
					t.Errorf("for %d steps instances had more than twice their load", c.overload)
				}
			})
		})
	}
}

// Users of other schedulers report that a deployment resets the count that was reached, to the one of the file or to
// the least.
func TestApplyKeepsTheCountThatWasReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		spec := byRequests(40)
		declared := func(v, count int, scale *core.ScaleSpec) core.Declared {
			d := version("shop", v, count)
			d.Scale = scale
			return d
		}
		w.apply(declared(1, 0, &spec))
		w.rest("shop", 1, 2)
		c := customersOf(w, 800)
		c.scales()
		w.rest("shop", 1, 8)
		w.apply(declared(2, 0, &spec))
		w.rest("shop", 2, 8)
		w.apply(declared(3, 3, nil)) // of a client that does not know of scaling
		w.rest("shop", 3, 8)
		wider := byRequests(50)
		w.apply(declared(3, 0, &wider))
		w.rest("shop", 3, 8)
		w.set(func() { w.bad["shop-4.tar.gz"] = true })
		w.apply(declared(4, 0, &wider))
		w.phase("shop/4", core.RolloutFailed)
		w.rest("shop", 3, 8)
		if said := w.counted(); strings.Count(said, "→") > 3 {
			t.Errorf("counts went up and down: %s", said)
		}
	})
}

// Users of other schedulers report that a rolling update increases the count again and again: additional instances
// count as desired ones, and the CPU time of starts counts as load.
func TestRollingUpdatesWithoutLoadChangeNoCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		spec := byRequests(100)
		spec.WarmUp = core.Duration(30 * time.Second)
		spec.Targets = append([]core.ScaleTarget{
			{Name: "cpu", Measured: core.Measured{Measure: core.MeasureCPU}, Value: .62},
		}, spec.Targets...)
		w.apply(version("shop", 1, 10))
		w.rest("shop", 1, 10)
		w.scaled(spec)
		c := customersOf(w, 1000)
		c.edit(func() { c.start = 20 * time.Second })
		c.scales()
		<-time.After(10 * time.Minute)
		before := w.counted()
		for v := 2; v < 5; v++ {
			next := version("shop", v, 10)
			next.Spec.Rollout.Strategy, next.Spec.Rollout.KeepPrevious, next.Spec.Rollout.MaxSurge = core.StrategyRolling, 0,
				"25%"
			next.Spec.Rollout.Bake = core.Duration(time.Minute)
			w.apply(next)
			w.rest("shop", v, 10)
		}
		<-time.After(10 * time.Minute)
		if after := w.counted(); after != before {
			t.Errorf("the count has changed: %s", after)
		}
	})
}

// Users of other schedulers report that a sudden load starts all instances at once, in spite of a configured pace.
func TestPaceOfScaling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		spec := byRequests(40)
		spec.Out.Most, spec.Out.Every = []core.Bound{"2"}, core.Duration(30*time.Second)
		w.scaled(spec)
		c := customersOf(w, 1000)
		c.scales()
		w.rest("shop", 1, 10)
		last := time.Time{}
		for seq := uint64(1); seq <= w.store.Seq(); seq++ {
			rec, err := w.store.Record(w.ctx, seq)
			w.must(err)
			for i := range rec.Txn.Ops {
				d, ok := state.Decisions.Decode(&rec.Txn.Ops[i])
				if !ok {
					continue
				}
				if d.To-d.From > 2 || d.At.Sub(last) < 30*time.Second {
					t.Errorf("%s after %s: %s", d.At, last, d.Text)
				}
				last = d.At
			}
		}
	})
}

func TestPeopleHoldScalingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		if _, err := w.scaling.Override(w.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", nil,
			time.Hour); !core.IsConflict(err) {
			t.Errorf("a service that does not scale by itself: %v", err)
		}
		w.scaled(byRequests(40))
		c := customersOf(w, 190)
		c.scales()
		if _, err := w.ops.Scale(w.ctx, ann().WithVerb(core.VerbServiceScale), "shop", 12); !core.IsConflict(err) {
			t.Errorf("a count that would be changed again: %v", err)
		}
		twelve, many := 12, 41
		for _, bad := range []struct {
			count *int
			lasts time.Duration
		}{{&many, time.Hour}, {&twelve, 0}, {&twelve, -time.Hour}} {
			if _, err := w.scaling.Override(w.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", bad.count,
				bad.lasts); core.CodeOf(err) != core.CodeInvalid {
				t.Errorf("%+v: %v", bad, err)
			}
		}
		_, err := w.scaling.Override(w.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", &twelve, time.Hour)
		w.must(err)
		w.rest("shop", 1, 12)
		<-time.After(50 * time.Minute)
		w.rest("shop", 1, 12)
		<-time.After(10 * time.Minute)
		w.rest("shop", 1, 2) // it is over
		_, err = w.scaling.Override(w.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", nil, time.Hour)
		w.must(err)
		c.send(900)
		<-time.After(10 * time.Minute)
		w.rest("shop", 1, 2)
		_, err = w.scaling.Resume(w.ctx, ann(), "shop")
		w.must(err)
		w.rest("shop", 1, 9)
	})
}

func TestObservedOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 2))
		w.rest("shop", 1, 2)
		spec := byRequests(40)
		spec.Mode = core.ScaleObserves
		w.scaled(spec)
		c := customersOf(w, 600)
		c.scales()
		<-time.After(10 * time.Minute)
		c.send(190)
		<-time.After(10 * time.Minute)
		w.rest("shop", 1, 2)
		if said := w.counted(); strings.Count(said, "→") > 3 || !strings.Contains(said, "2→6") ||
			!strings.HasSuffix(said, "2→2") {
			t.Errorf("observed: %s", said)
		}
	})
}
