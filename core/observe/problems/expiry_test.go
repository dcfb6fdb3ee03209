package problems

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func inDays(n int) time.Time { return noon.AddDate(0, 0, n) }

// hasAfter reports whether the list has a problem after some writes.
func (w *world) hasAfter(t *testing.T, code core.ProblemCode, writes ...func(*state.Tx)) bool {
	t.Helper()
	s, f := w.start(t)
	for _, write := range writes {
		_, err := s.Update(t.Context(), core.VerbServiceApply.By("test", ""), func(tx *state.Tx) error {
			write(tx)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return slices.ContainsFunc(f.List(t.Context(), s.View()).All(), func(r core.Risk) bool { return r.Code == code })
}

func tokenOfCI(id string, created, expires time.Time) func(*state.Tx) {
	return func(tx *state.Tx) {
		state.Tokens.Put(tx, id, core.Token{Format: 1, ID: id, Principal: "token:ci", Created: created, Expires: expires})
	}
}

func TestWhichTokensWarn(t *testing.T) {
	var never time.Time
	for name, c := range map[string]struct {
		created, used, expires time.Time
		want                   bool
	}{
		"in 13 days":       {inDays(-300), inDays(-60), inDays(13), true},
		"in 15 days":       {inDays(-300), noon, inDays(15), false},
		"yesterday":        {inDays(-300), inDays(-2), inDays(-1), true},
		"long ago":         {inDays(-300), inDays(-9), inDays(-8), false},
		"never":            {inDays(-300), noon, never, false},
		"never used":       {inDays(-300), never, inDays(1), false},
		"no longer used":   {inDays(-300), inDays(-200), inDays(1), false},
		"short-lived":      {inDays(-6), noon, inDays(1), false},
		"new, for 10 days": {noon, noon, inDays(10), false},
		"old, for 10 days": {inDays(-9), noon, inDays(1), true},
	} {
		w := newWorld()
		w.report.TokenUses = map[string]time.Time{"a": c.used}
		if got := w.hasAfter(t, core.ProblemTokenExpires, tokenOfCI("a", c.created, c.expires)); got != c.want {
			t.Errorf("%s: is a problem: %t", name, got)
		}
	}
}

func TestProblemEndsWithItsCause(t *testing.T) {
	deleteService := func(tx *state.Tx) { state.Services.Delete(tx, "web") }
	forgetNode := func(tx *state.Tx) { state.Nodes.Delete(tx, "n2") }
	except := func(id string, days int) func(*state.Tx) {
		return func(tx *state.Tx) {
			state.Exceptions.Put(tx, id, core.PolicyException{
				Format: 1, Policy: "p", Service: "web", Since: inDays(-30), Until: inDays(days),
			})
		}
	}
	refuse := func(tx *state.Tx) {
		state.Refusals.Put(tx, "r", core.PolicyRefusal{Format: 1, Policy: "p", Service: "web", By: "autoscaler", At: noon})
	}
	volume := func(tx *state.Tx) {
		state.Nodes.Put(tx, "n2", core.Node{
			Format: 1, Name: "n2", VolumeProblems: []core.VolumeProblem{{Volume: "web/data"}},
		})
		state.Volumes.Put(tx, "web/data", core.Volume{
			Format: 1, Service: "web", Name: "data", Node: "n2", Number: 1,
			Lost: &core.VolumeLosses{Failovers: []core.VolumeLoss{{From: "n1", To: "n2"}}},
		})
		state.VolumeSnapshots.Put(tx, "web/s", core.VolumeSnapshot{
			Format: 1, Service: "web", State: core.VolumeFailed, Ended: noon,
		})
	}
	acceptedFailover := func(tx *state.Tx) {
		state.Nodes.Put(tx, "n2", core.Node{Format: 1, Name: "n2"})
		state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: 1, Node: "n2", State: core.NodeDown})
		state.VolumeMoves.Put(tx, "web", core.VolumeMove{
			Format: 1, Service: "web", From: "n2", State: core.VolumeMoved, Failover: &core.Failover{Confirmed: true},
		})
		state.VolumeSnapshots.Put(tx, "web/s", core.VolumeSnapshot{
			Format: 1, Service: "web", Node: "n2", State: core.VolumeAbandoned,
		})
	}

	for i, c := range []struct {
		code       core.ProblemCode
		cause, end func(*state.Tx)
	}{
		{core.ProblemTokenExpires, tokenOfCI("a", inDays(-90), inDays(-1)), tokenOfCI("b", noon, inDays(90))},
		{core.ProblemExpiresSoon, except("a", 3), except("b", 30)},
		{core.ProblemExpiresSoon, except("a", 3), deleteService},
		{core.ProblemPolicyBlocksScaling, refuse, deleteService},
		{core.ProblemPolicyBlocksScaling, refuse, except("a", 1)},
		{core.ProblemVolumeSource, volume, deleteService},
		{core.ProblemWritesLost, volume, deleteService},
		{core.ProblemWritesLost, acceptedFailover, forgetNode},
		{core.ProblemNoBackup, volume, forgetNode},
		{core.ProblemVolumeSnapshot, volume, func(tx *state.Tx) { state.Volumes.Delete(tx, "web/data") }},
	} {
		w := newWorld()
		w.report.TokenUses = map[string]time.Time{"a": inDays(-2)}
		if before, after := w.hasAfter(t, c.code, c.cause), w.hasAfter(t, c.code, c.cause, c.end); !before || after {
			t.Errorf("case %d: %s is there before its end: %t, and after it: %t", i, c.code, before, after)
		}
	}
}
