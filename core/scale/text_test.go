package scale

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// A reader who divides the printed numbers gets the printed count, and is told of no count that max forbids.
func TestArithmeticIsRightAsPrinted(t *testing.T) {
	random, now := rand.New(rand.NewPCG(101, 0)), time.Unix(1e9, 0)
	for range 2000 {
		target := float64(1 + random.IntN(200))
		load := target*float64(1+random.IntN(12)) + math.Pow(10, -3*random.Float64())*(random.Float64()-0.3)
		spec := core.ScaleSpec{Min: 1, Max: 3, Out: core.ScalePace{Most: []core.Bound{"4"}}, Targets: []core.ScaleTarget{
			{Name: "requests", Measured: core.Measured{Measure: core.MeasureRequests}, Value: target},
		}}
		d := Decide(&Input{
			Scaling: core.Scaling{Spec: spec}, At: now, Count: 1,
			Samples: []Sample{{At: now, Readings: []Reading{{Load: load, Instances: 1}}}},
		})

		var printed, divisor, quotient, needs float64
		_, err := fmt.Sscanf(d.Text, "1 instance: %g requests/s ÷ %g = %g, which needs %g",
			&printed, &divisor, &quotient, &needs)
		isRight := math.Ceil(printed/divisor) == needs && math.Ceil(quotient) == needs
		if err != nil || !isRight || strings.Contains(d.Text, "pace") {
			t.Fatalf("a load of %v: %s (%v)", load, d.Text, err)
		}
	}
}
