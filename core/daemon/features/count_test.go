package features_test

import (
	"fmt"
	"math"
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

const (
	// quietTime is longer than all windows, paces and rollouts of an operator's declarations together.
	quietTime = 4 * time.Minute
	keepWarm  = 20 * time.Minute
)

// operator changes a shop at random, and knows by itself how many instances it must have.
type operator struct {
	*customers
	random       *rand.Rand
	changeLeader func()

	version     int
	declared    core.Declared
	periods     []period
	pausedUntil time.Time
	pausedAt    *int // nil: at the count that it had
}

// period is a schedule on the first day of the bubble.
type period struct {
	from, to time.Time
	isMin    bool
	count    int
}

func TestCountIsWhatWasDeclaredAndExplained(t *testing.T) {
	soak.Again(t)
	seeds := uint64(100)
	if testing.Short() {
		seeds = 4
	}

	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := &operator{customers: customersOf(newWorld(t), 0), random: rand.New(rand.NewPCG(seed, 5)), version: 1}
				o.changeLeader = o.scales()
				o.declare(o.scaledShop())
				for range 6 {
					for range 1 + o.random.IntN(3) {
						<-time.After(100 * time.Millisecond << o.random.IntN(10))
						o.act()
					}
					o.checkAtRest()
				}
			})
		})
	}
}

func (o *operator) note(format string, args ...any) {
	o.t.Helper()
	o.t.Log(time.Now().UTC().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

func (o *operator) act() {
	switch kind := o.random.IntN(10); kind {
	case 0, 1:
		o.version += o.random.IntN(2)
		o.declare(o.scaledShop())
	case 2:
		o.version += o.random.IntN(2)
		d := version("shop", o.version, max(0, o.random.IntN(5)-1))
		d.NoScale = true
		o.periods = nil
		o.pausedUntil = time.Time{}
		o.declare(d)
	case 3:
		o.version++
		d := o.declared
		d.Spec = version("shop", o.version, 0).Spec
		o.declare(d)
	case 4, 5:
		o.pause()
	case 6:
		o.note("another leader")
		o.changeLeader()
	default:
		rate := []float64{0, 0, 3, 250, 450}[o.random.IntN(5)]
		o.note("%g requests a second", rate)
		o.send(rate)
		o.ask(rate > 0)
	}
}

func (o *operator) scaledShop() core.Declared {
	spec := byRequests(3 + o.random.IntN(4))
	spec.Min, spec.In.Window = max(0, o.random.IntN(4)-1), core.Duration(time.Minute*time.Duration(o.random.IntN(2)))
	hasTarget := o.random.IntN(2) == 0
	if !hasTarget {
		spec.Targets = nil
	}

	o.periods = nil
	for i := range 3 {
		isOptional := hasTarget || i > 0
		if o.random.IntN(2) == 0 && isOptional {
			continue
		}
		p := period{isMin: o.random.IntN(2) == 0, count: o.random.IntN(4)}
		p.from = time.Now().UTC().Truncate(time.Minute).Add(time.Duration(o.random.IntN(8)) * time.Minute)
		p.to = p.from.Add(time.Duration(1+o.random.IntN(15)) * time.Minute)
		s := core.ScaleSchedule{Name: fmt.Sprint("s", i), From: p.from.Format("15:04"), To: p.to.Format("15:04")}
		if p.isMin {
			s.Min = &p.count
		} else {
			p.count = max(p.count, spec.Min) // a lower one is refused
			s.Max = &p.count
		}
		o.periods, spec.Schedules = append(o.periods, p), append(spec.Schedules, s)
	}

	d := version("shop", o.version, 1)
	d.KeepCount, d.Scale = true, &spec
	return d
}

// declare applies a declaration, and compares its plan with the result.
func (o *operator) declare(d core.Declared) {
	d.Spec.Rollout.KeepPrevious = core.Duration(keepWarm)
	o.declared = d
	o.note("version %d: %s", o.version, o.describe())

	synctest.Wait()
	plan := o.planned(d)
	o.apply(d)
	if got := o.world.count(); got != plan.Count {
		o.t.Fatalf("the plan has said %d instances, and the count is %d", plan.Count, got)
	}

	isNamed := slices.ContainsFunc(plan.Warnings, func(text string) bool { return strings.Contains(text, "overlap") })
	if isNamed != o.hasContradiction() {
		o.t.Fatalf("schedules contradict each other: %t; the plan warns: %q", o.hasContradiction(), plan.Warnings)
	}
}

func (o *operator) describe() string {
	s := o.declared.Scale
	if s == nil {
		return fmt.Sprint("count ", o.declared.Count)
	}

	text := fmt.Sprintf("%d to %d, %d targets, window %s", s.Min, s.Max, len(s.Targets), s.In.Window)
	for i, p := range o.periods {
		text += fmt.Sprintf("; %s to %s: %d, as min: %t", s.Schedules[i].From, s.Schedules[i].To, p.count, p.isMin)
	}
	return text
}

func (o *operator) hasContradiction() bool {
	for _, least := range o.periods {
		for _, most := range o.periods {
			overlaps := least.from.Before(most.to) && most.from.Before(least.to)
			isContrary := least.isMin && !most.isMin && least.count > most.count
			if overlaps && isContrary {
				return true
			}
		}
	}
	return false
}

func (o *operator) pause() {
	if o.declared.Scale == nil {
		return
	}
	if time.Now().Before(o.pausedUntil) {
		o.note("resume")
		_, err := o.scaling.Resume(o.ctx, ann(), "shop")
		o.must(err)
		o.pausedUntil = time.Time{}
		return
	}

	lasts := time.Duration(1+o.random.IntN(12)) * time.Minute
	o.pausedUntil, o.pausedAt = time.Now().Add(lasts), nil
	if least, most := o.bounds(time.Now()); o.random.IntN(3) > 0 {
		o.pausedAt = new(least + o.random.IntN(most-least+1))
		o.note("at %d instances:", *o.pausedAt)
	}
	o.note("pause for %s", lasts)
	_, err := o.scaling.Override(o.ctx, ann().WithVerb(core.VerbServiceScaleOverride), "shop", o.pausedAt, lasts)
	o.must(err)
}

// bounds follows the manual: schedules win over the block, and of two schedules, min wins.
func (o *operator) bounds(at time.Time) (least, most int) {
	var mins, maxes []int
	for _, p := range o.periods {
		switch {
		case at.Before(p.from) || !at.Before(p.to):
		case p.isMin:
			mins = append(mins, p.count)
		default:
			maxes = append(maxes, p.count)
		}
	}

	least, most = o.declared.Scale.Min, o.declared.Scale.Max
	if maxes != nil {
		most = slices.Min(maxes)
	}
	if mins != nil {
		least = slices.Max(mins)
	}
	return least, max(least, most)
}

// wanted returns the range in which the count must be. Only a pause without a count leaves a choice.
func (o *operator) wanted(at time.Time) [2]int {
	if o.declared.Scale == nil {
		return [2]int{o.declared.Count, o.declared.Count}
	}

	least, most := o.bounds(at)
	count := int(math.Ceil(o.rate / target))
	switch isPaused := at.Before(o.pausedUntil); {
	case isPaused && o.pausedAt == nil:
		return [2]int{least, most}
	case isPaused:
		count = *o.pausedAt
	case o.declared.Scale.Targets == nil:
		count = min(count, 1) // an instance that gets requests stays
	}
	count = min(max(count, least), most)
	return [2]int{count, count}
}

// checkAtRest waits until the same count has been wanted for some time. From then on, it must hold at each moment.
func (o *operator) checkAtRest() {
	since, want := time.Now(), o.wanted(time.Now())
	for time.Since(since) < quietTime+2*time.Minute {
		<-time.After(time.Second)
		if now := o.wanted(time.Now()); now != want {
			since, want = time.Now(), now
		}
		if time.Since(since) > quietTime {
			synctest.Wait()
			o.check(want)
		}
	}
}

func (o *operator) check(want [2]int) {
	view := o.state.View()
	svc, _ := state.Services.Get(view, "shop")
	running := map[int]int{} // by revision
	o.set(func() {
		for id := range o.backend {
			inst, _ := state.Instances.Get(view, id)
			running[inst.Revision]++
		}
	})

	serving, said := running[svc.Active], "no automatic scaling"
	isExplained := true
	if o.declared.Scale != nil {
		feature := *o.scaling
		feature.Measures = o.customers
		d, err := feature.Explain(o.ctx, "shop")
		o.must(err)
		said, isExplained = d.Text, d.From == serving && d.To == serving
	}

	// A warm revision ends at its time, or with the last instance that serves.
	delete(running, svc.Active)
	if serving > 0 && time.Now().Add(-time.Second).Before(svc.KeepUntil) {
		delete(running, svc.Previous)
	}
	isEnding := svc.Previous == 0 && serving > 0 && o.isWarmEnding(view)

	isWanted := want[0] <= serving && serving <= want[1] && svc.Active == svc.Revision
	hasOthers := len(running) > 0 && !isEnding
	if !isWanted || !isExplained || hasOthers {
		o.note("the check fails")
		o.t.Fatalf("%d instances serve, want %v; others by revision: %v; explain: %s\n%s\n%+v",
			serving, want, running, said, o.counted(), svc)
	}
}

// isWarmEnding reports whether the time of the warm revision has run out just now.
func (o *operator) isWarmEnding(view *state.View) bool {
	svc, _ := state.Services.Get(view, "shop")
	newest, _ := state.Rollouts.Get(view, core.RolloutID("shop", svc.Rollouts))
	return (time.Since(newest.SwitchedAt) - keepWarm).Abs() < 15*time.Second
}
