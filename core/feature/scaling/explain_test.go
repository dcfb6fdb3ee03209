package scaling

import (
	"math"
	"testing"
	"time"

	"github.com/instarhq/instar/core/scale"
)

// The time before the first measurement does not count as a time without load.
func TestRecordedBeginsWithTheService(t *testing.T) {
	begin := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	samples := make([]scale.Sample, 5)
	for i, readings := range [][]scale.Reading{
		{{Failure: "nothing was measured"}},
		{{Missing: 2}},
		{{Load: 30, Instances: 2, Starting: 1, StartingLoad: 5}},
		{{Failure: "nothing was measured"}},
		{{Load: 20, Instances: 1, Missing: 1}},
	} {
		samples[i] = scale.Sample{At: begin.Add(time.Duration(i) * scale.Tick), Readings: readings}
	}
	got := recorded(samples, 9)
	if len(got) != 3 || !got[0].At.Equal(samples[2].At) {
		t.Fatalf("got %+v", got)
	}
	if got[0].Loads[0] != 35 || got[0].Count != 3 || !math.IsNaN(got[1].Loads[0]) || got[1].Count != 3 ||
		got[2].Count != 2 {
		t.Errorf("got %+v", got)
	}
}
