package analyses_test

import (
	"math"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/analyses"
	"github.com/instarhq/instar/core/state"
)

func TestInterim(t *testing.T) {
	w := newWorld(t, usual)
	w.answer = func(revision int, _ time.Time) (float64, float64) { return 10, []float64{0, 0, 2}[revision] }
	for elapsed, isMeasured := range map[time.Duration]bool{time.Second: false, 100 * time.Second: true, 2 * pause: true} {
		config := w.config()
		config.Now = func() time.Time { return w.since.Add(elapsed) }
		c := analyses.New(config)
		v, err := c.Interim(t.Context(), "shop/1")
		if err != nil || v.Outcome != "" || len(v.Comparisons) > 0 != isMeasured {
			t.Fatalf("after %s: %+v, %v", elapsed, v, err)
		}
		if !isMeasured {
			continue
		}
		if errors := v.Comparisons[0]; math.Abs(*errors.New-0.2) > 1e-9 || *errors.Limit != usual.Errors ||
			errors.Outcome != "" {
			t.Errorf("after %s: %s %s", elapsed, errors.Outcome, errors.Text)
		}
	}
	if v, isStored := state.Verdicts.Get(w.state.View(), "shop/1"); isStored {
		t.Errorf("%+v was stored", v)
	}
}

func TestInterimInTheBake(t *testing.T) {
	w := newWorld(t, usual)
	_, err := w.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test.put"}, func(tx *state.Tx) error {
		r, _ := state.Rollouts.Get(tx, "shop/1")
		r.Phase, r.SwitchedAt, r.ConfirmedAt, r.Steps[0].Phase = core.RolloutBaking, w.since, w.since, core.RolloutBaking
		state.Rollouts.Put(tx, "shop/1", r)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	v, err := analyses.New(w.config()).Interim(t.Context(), "shop/1")
	if err != nil || len(v.Comparisons) == 0 || v.Comparisons[0].OldRequests == 0 {
		t.Errorf("%+v, %v", v, err)
	}
}
