package scaling

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/measure"
	"github.com/instarhq/instar/core/scale"
)

func TestTickWithUnservedRequestsIsPartial(t *testing.T) {
	begin := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	for after := measure.Step; after <= scale.Tick; after += measure.Step {
		p := scale.Population{
			Spec: &core.ScaleSpec{Targets: []core.ScaleTarget{{Measured: core.Measured{Measure: core.MeasureRequests}}}},
			Gaps: unservedGaps([]measure.Rate{{At: begin.Add(after), PerSecond: 1}, {At: begin.Add(2 * scale.Tick)}}),
		}

		during, next := p.At(begin.Add(scale.Tick)).Readings[0], p.At(begin.Add(2 * scale.Tick)).Readings[0]
		if during.Partial == "" || next.Partial != "" {
			t.Errorf("after %s: the tick has %q, and the next one %q", after, during.Partial, next.Partial)
		}
	}
}
