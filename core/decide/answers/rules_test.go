package answers_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/answers"
)

// after returns the sum of a bake that has lasted for some seconds.
func after(seconds int, fresh, latestOld core.Answers) answers.Sum {
	period := core.ComparedAnswers{New: fresh, Age: core.Duration(time.Duration(seconds) * time.Second)}
	return answers.Sum{Total: period, InStep: period, LatestOld: latestOld}
}

func TestRequestsWithoutAnAnswer(t *testing.T) {
	type some = core.Answers
	healthy, hang := some{Requests: 500}, some{Abandoned: 50, Waiting: 9, Late: 6}
	warmUp := after(25, some{Requests: 1, Abandoned: 30, Waiting: 20, Late: 18}, some{Requests: 50, Late: 20, Waiting: 20})
	warmUp.Total.AbandonedEarly, warmUp.InStep.AbandonedEarly = 30, 30
	partly := some{Requests: 900, Waiting: 40, Late: 39}
	polls := some{Requests: 250, Abandoned: 250, Late: 9, Waiting: 9}
	silent := after(30, some{}, healthy)
	silent.Silent = 1

	for name, c := range map[string]struct {
		sum  answers.Sum
		want core.EvidenceConcern
	}{
		"a hang":                         {after(20, hang, healthy), core.ConcernBroken},
		"a hang, or a warm-up":           {after(19, hang, healthy), core.ConcernMoreErrors},
		"a warm-up, and then long polls": {warmUp, core.ConcernMoreErrors},
		"a hang with one client":         {after(20, some{Abandoned: 6, Waiting: 1}, healthy), core.ConcernBroken},
		"a hang with very few requests":  {after(30, some{Abandoned: 2}, healthy), core.ConcernFewerServed},
		"a hang with patient clients":    {after(30, some{Waiting: 90, Late: 87}, healthy), core.ConcernFewerServed},
		"a hang with hasty clients":      {after(30, some{Cancelled: 90}, healthy), core.ConcernFewerServed},
		"a hang at an older driver":      {after(30, some{Unknown: 1}, healthy), core.ConcernFewerServed},
		"both hang":                      {after(20, hang, some{Abandoned: 40}), core.ConcernBothFail},
		"some requests hang":             {after(30, partly, healthy), core.ConcernFewerServed},
		"404":                            {after(30, some{Requests: 90, Declined: 90}, healthy), core.ConcernFewerServed},
		"the counts are missing":         {silent, core.ConcernFewerServed},

		"a crawler on both": {after(30, some{Requests: 90, Declined: 80}, some{Requests: 500, Declined: 430}), ""},
		"one 404":           {after(30, some{Requests: 1, Declined: 1}, healthy), ""},
		"just begun":        {after(0, some{Waiting: 16, Late: 16}, healthy), ""},
		"polls that are given up": {
			after(20, some{Requests: 2, Abandoned: 14, Waiting: 8, Late: 7}, polls), core.ConcernFewerServed,
		},
		"WebSockets at an older driver": {
			after(9, some{Requests: 20, Errors: 20, Unknown: 80}, some{Requests: 100, Errors: 100, Unknown: 400}), "",
		},
	} {
		if got := c.sum.Judge(second); got.Concern != c.want {
			t.Errorf("%s: %q, want %q", name, got.Concern, c.want)
		}
	}
}

func TestStricterLimitIsNeverWeaker(t *testing.T) {
	healthy := core.Answers{Requests: 500}
	for name, sum := range map[string]answers.Sum{
		"errors": after(5, failed(47, 47), healthy),
		"a hang": after(20, core.Answers{Abandoned: 50}, healthy),
	} {
		for limit, want := range map[float64]answers.Action{
			0: answers.TakeBackSafe, 0.001: answers.TakeBack, 0.5: answers.TakeBack, 1: answers.Keep,
		} {
			if got := sum.Judge(answers.Release{From: 1, To: 2, Limit: limit}); got.Action != want {
				t.Errorf("%s with the limit %v: %+v", name, limit, got)
			}
		}
	}
}

func TestLimitAppliesToTheSumAndToEachRoute(t *testing.T) {
	release := answers.Release{From: 1, To: 2, Limit: 0.02}
	for want, routes := range map[string]map[string]core.Answers{
		"failed 3 of 30 requests;":               {"a": failed(1, 10), "b": failed(1, 10), "c": failed(1, 10)},
		"failed 5 of 20 requests at route small": {"large": failed(0, 9000), "small": failed(5, 20)},
		"":                                       {"a": failed(1, 20)},
	} {
		var sum answers.Sum
		for route, counted := range routes {
			sum.Add(route, &core.RouteAnswers{Total: core.ComparedAnswers{New: counted}}, 1)
		}

		v := sum.Judge(release)
		text := sum.Describe(&v, release)
		if (v.Action == answers.TakeBack) != (want != "") || !strings.Contains(text, want) {
			t.Errorf("%+v: %+v, %s", routes, v, text)
		}
	}
}

func TestJudgeReturn(t *testing.T) {
	for name, c := range map[string]struct {
		after  core.Answers
		isLast bool
		want   core.ReturnState
	}{
		"too early":                   {failed(5, 5), false, core.ReturnWatched},
		"it fails":                    {failed(20, 20), false, core.ReturnFails},
		"it hangs":                    {core.Answers{Abandoned: 20}, false, core.ReturnFails},
		"the outage has just ended":   {failed(5, 20), false, core.ReturnFails},
		"its usual errors":            {failed(1, 20), false, core.ReturnWorks},
		"its few clients fail":        {failed(3, 3), true, core.ReturnFails},
		"its few clients do not fail": {failed(0, 3), true, core.ReturnUnknown},
	} {
		sum := answers.Sum{Returned: c.after, LatestOld: failed(10, 500)}
		if got := sum.JudgeReturn(c.isLast); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
