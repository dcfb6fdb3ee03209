package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

func TestSentencesOfScaling(t *testing.T) {
	now := time.Unix(1_800_000_000, 0).UTC()
	scaling := func(since int, o *core.ScaleOverride) *core.Scaling {
		return &core.Scaling{
			Format: 1, Service: "shop", Spec: core.ScaleSpec{Min: 2, Max: 40}, Since: now.Add(time.Duration(since)), Override: o,
		}
	}
	twelve := 12
	pause := &core.ScaleOverride{Since: now, Until: now.Add(time.Hour), By: "ann", Reason: "load test"}
	fixed := &core.ScaleOverride{Count: &twelve, Since: now, Until: now.Add(time.Hour), By: "ann"}
	decision := func(mode core.ScaleMode, to int, by core.ScaleBound) *core.ScaleDecision {
		d := &core.ScaleDecision{
			Format: 1, Service: "shop", At: now, Mode: mode, From: 6, To: to,
			Text: "6 instances: 1300 requests/s ÷ 120 = 10.8 → 11",
		}
		if by != "" {
			d.Limits = []core.ScaleLimit{{By: by, To: to}}
		}
		return d
	}
	for _, c := range []struct {
		kind          core.Kind
		before, after any
		want          string
		severity      core.Severity
	}{
		{
			core.KindScaling, nil, scaling(0, nil), "service shop scales automatically, from 2 to 40 instances",
			core.SeverityNotice,
		},
		{
			core.KindScaling, scaling(0, nil), scaling(1, nil),
			"the automatic scaling of service shop has changed: from 2 to 40 instances", core.SeverityNotice,
		},
		{core.KindScaling, scaling(0, nil), nil, "service shop no longer scales automatically", core.SeverityNotice},
		{
			core.KindScaling, scaling(0, nil), scaling(0, pause),
			"ann has paused the scaling of service shop until 2027-01-15 09:00:00 UTC: load test", core.SeverityNotice,
		},
		{
			core.KindScaling, scaling(0, nil), scaling(0, fixed),
			"ann has service shop run 12 instances until 2027-01-15 09:00:00 UTC", core.SeverityNotice,
		},
		{core.KindScaling, scaling(0, pause), scaling(0, pause), "", ""},
		{
			core.KindScaling, scaling(0, pause), scaling(0, nil), "service shop scales automatically again", core.SeverityNotice,
		},
		{
			core.KindDecision, nil, decision(core.ScaleActs, 11, ""),
			"service shop is scaled from 6 to 11 instances: 1300 requests/s ÷ 120 = 10.8 → 11", core.SeverityNotice,
		},
		{
			core.KindDecision, nil, decision(core.ScaleActs, 7, core.BoundRoom),
			"service shop is scaled from 6 to 7 instances: 1300 requests/s ÷ 120 = 10.8 → 11", core.SeverityWarning,
		},
		{
			core.KindDecision, nil, decision(core.ScaleObserves, 11, ""),
			"service shop would be scaled from 6 to 11 instances: 1300 requests/s ÷ 120 = 10.8 → 11", core.SeverityNotice,
		},
		{
			core.KindDecision, nil, decision(core.ScaleObserves, 6, ""),
			"service shop would stay at 6 instances: 1300 requests/s ÷ 120 = 10.8 → 11", core.SeverityNotice,
		},
		{core.KindDecision, decision(core.ScaleActs, 7, ""), decision(core.ScaleActs, 7, ""), "", ""},
		{core.KindDecision, decision(core.ScaleActs, 7, ""), nil, "", ""},
	} {
		var lines []string
		for _, n := range describe(t, c.kind, "shop", c.before, c.after) {
			lines = append(lines, n.Message)
			if n.Service != "shop" || n.Severity != c.severity {
				t.Errorf("%s: %+v", c.want, n)
			}
		}
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("got  %q\nwant %q", got, c.want)
		}
	}
}
