package answers_test

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

func failed(errors, of uint64) core.Answers { return core.Answers{Requests: of, Errors: errors} }

var second = answers.Release{From: 1, To: 2}

func TestJudge(t *testing.T) {
	type both = core.ComparedAnswers
	bake := func(fresh, latestOld core.Answers) answers.Sum {
		return answers.Sum{Total: both{New: fresh}, InStep: both{New: fresh}, LatestOld: latestOld}
	}
	healthy := failed(0, 500)

	for name, c := range map[string]struct {
		sum  answers.Sum
		want core.EvidenceConcern
	}{
		"no traffic":                 {answers.Sum{}, ""},
		"half of 20":                 {bake(failed(10, 20), healthy), core.ConcernBroken},
		"less than half":             {bake(failed(10, 21), healthy), core.ConcernMoreErrors},
		"all of 19":                  {bake(failed(19, 19), healthy), core.ConcernMoreErrors},
		"the old one had no clients": {bake(failed(20, 20), failed(0, 0)), core.ConcernBroken},
		"the old one fails, too":     {bake(failed(20, 20), failed(3, 3)), core.ConcernBothFail},
		"both fail about half":       {bake(failed(11, 20), failed(9, 20)), core.ConcernBothFail},
		"the old one fails a third":  {bake(failed(40, 40), failed(20, 60)), core.ConcernBroken},
		"a clear rise":               {bake(failed(30, 600), healthy), core.ConcernMoreErrors},
		"a tiny rise":                {bake(failed(500, 1e6), failed(0, 1e6)), ""},
		"as many errors as before":   {bake(failed(33, 600), failed(24, 500)), ""},
		"few requests in each step": {
			answers.Sum{Total: both{New: failed(24, 24)}, InStep: both{New: failed(8, 8)}}, core.ConcernBroken,
		},
		"breaks in a later step": {
			answers.Sum{Total: both{New: failed(30, 9000)}, InStep: both{New: failed(30, 40)}}, core.ConcernBroken,
		},
		"an outage has hit both revisions, and has ended": {
			answers.Sum{Total: both{New: failed(20, 30), Old: failed(400, 600)}, LatestOld: healthy}, core.ConcernBothFail,
		},
	} {
		if got := c.sum.Judge(second); got.Concern != c.want {
			t.Errorf("%s: %q by %+v, want %q", name, got.Concern, got.Compared, c.want)
		}
	}
}

// The result of a rollout prints the totals, so a verdict with other numbers would seem to contradict it.
func TestJudgeQuotesTheStepOnlyIfTheTotalShowsLess(t *testing.T) {
	type both = core.ComparedAnswers
	for name, c := range map[string]struct{ total, inStep, want core.Answers }{
		"broken since the switch": {total: failed(30, 30), inStep: failed(21, 21), want: failed(30, 30)},
		"breaks in a later step":  {total: failed(30, 9000), inStep: failed(30, 40), want: failed(30, 40)},
	} {
		for _, old := range []core.Answers{failed(0, 30), failed(30, 30)} {
			sum := answers.Sum{Total: both{New: c.total}, InStep: both{New: c.inStep}, LatestOld: old}
			if compared := sum.Judge(second).Compared; compared.New != c.want {
				t.Errorf("%s, after %+v: it quotes %+v, want %+v", name, old, compared.New, c.want)
			}
		}
	}
}
