package scale

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// hpaSpec is a declaration with the defaults of a HorizontalPodAutoscaler.
func hpaSpec(targets ...core.ScaleTarget) core.ScaleSpec {
	return core.ScaleSpec{
		Min: 1, Max: 1000, Mode: core.ScaleActs, Targets: targets, Tolerance: 0.1,
		Out: core.ScalePace{Most: []core.Bound{"4", "100%"}, Every: core.Duration(15 * time.Second)},
		In: core.ScalePace{
			Window: core.Duration(5 * time.Minute), Most: []core.Bound{"100%"}, Every: core.Duration(15 * time.Second),
		},
	}
}

func target(measure core.ScaleMeasure, value float64) core.ScaleTarget {
	return core.ScaleTarget{Name: string(measure), Measured: core.Measured{Measure: measure}, Value: value}
}

func total(loads ...float64) (sum float64) {
	for _, load := range loads {
		sum += load
	}
	return sum
}

// The loads and counts are those of the cases that Kubernetes documents for its HorizontalPodAutoscaler ("Algorithm
// details" of its documentation) and keeps in pkg/controller/podautoscaler/replica_calculator_test.go, under the names
// given there. Pods that are not ready have no load here: HPA leaves theirs out.
func TestCountsOfHPA(t *testing.T) {
	t.Parallel()
	cpu := func(percent float64) core.ScaleTarget { return target(core.MeasureCPU, percent/100) }
	qps := func(value float64) core.ScaleTarget { return target(core.MeasureRequests, value) }
	for _, c := range []struct {
		name    string
		target  core.ScaleTarget
		reading Reading
		count   int
		want    int
	}{
		{"documented: 200m for 100m doubles", qps(100), Reading{Load: total(200, 200), Instances: 2}, 2, 4},
		{"documented: 50m for 100m halves", qps(100), Reading{Load: total(50, 50, 50, 50), Instances: 4}, 4, 2},
		{"documented: a ratio near 1 changes nothing", qps(100), Reading{Load: total(109, 109, 109), Instances: 3}, 3, 3},
		{"ScaleUp", cpu(30), Reading{Load: total(.3, .5, .7), Instances: 3}, 3, 5},
		{"ScaleUpUnreadyLessScale", cpu(30), Reading{Load: total(.5, .7), Instances: 2, Starting: 1}, 3, 4},
		{"ScaleUpUnreadyNoScale", cpu(30), Reading{Load: .4, Instances: 1, Starting: 2}, 3, 3},
		{"ScaleUpIgnoresFailedPods", cpu(30), Reading{Load: total(.5, .7), Instances: 2}, 2, 4},
		{"ScaleUpCM", qps(15), Reading{Load: total(20, 10, 30), Instances: 3}, 3, 4},
		{"ScaleUpCMUnreadyHotCpuNoLessScale", qps(15), Reading{Load: total(50, 10, 30), Instances: 3}, 3, 6},
		{"ScaleUpCMUnreadyHotCpuScaleWouldScaleDown", qps(15), Reading{Load: total(50, 15, 30), Instances: 3}, 3, 7},
		{"ScaleUpCMObject", qps(15), Reading{Load: 3 * 20, Instances: 3}, 3, 4},
		{"ScaleUpCMObjectIgnoresUnreadyPods", qps(10), Reading{Load: 50, Instances: 1, Starting: 2}, 3, 5},
		{"ScaleUpCMExternal", qps(4.4), Reading{Load: 8.6, Instances: 1}, 1, 2},
		{"ScaleUpPerPodCMExternal", qps(2.15), Reading{Load: 8.6, Instances: 3}, 3, 4},
		{"ScaleDown", cpu(50), Reading{Load: total(.1, .3, .5, .25, .25), Instances: 5}, 5, 3},
		{"ScaleDownCM", qps(20), Reading{Load: total(12, 12, 12, 12, 12), Instances: 5}, 5, 3},
		{"ScaleDownPerPodCMObject", qps(2), Reading{Load: 6, Instances: 5}, 5, 3},
		{"ScaleDownPerPodCMExternal", qps(2.867), Reading{Load: 8.6, Instances: 5}, 5, 3},
		{"ScaleDownIncludeUnreadyPods", cpu(50), Reading{Load: total(.1, .3, .5), Instances: 3, Starting: 2}, 5, 2},
		{"ScaleDownExcludeUnscheduledPods", cpu(50), Reading{Load: .1, Instances: 1, Starting: 4}, 5, 1},
		{"ScaleDownIgnoreHotCpuPods", cpu(50), Reading{Load: total(.1, .3, .5), Instances: 3, Starting: 2}, 5, 2},
		{"Tolerance", cpu(100), Reading{Load: 3 * 1.02, Instances: 3}, 3, 3},
		{"ToleranceCM", qps(20), Reading{Load: total(20, 21, 21), Instances: 3}, 3, 3},
		{"TolerancePerPodCMObject", qps(5), Reading{Load: 20.166, Instances: 4}, 4, 4},
		{"TolerancePerPodCMExternal", qps(2.9), Reading{Load: 8.6, Instances: 3}, 3, 3},
		{"MissingMetrics", cpu(100), Reading{Load: total(.4, .095), Instances: 2, Missing: 2}, 4, 3},
		{"MissingMetricsNoChangeEq", cpu(100), Reading{Load: 1, Instances: 1, Missing: 1}, 2, 2},
		{"MissingMetricsNoChangeGt", cpu(100), Reading{Load: 1.9, Instances: 1, Missing: 1}, 2, 2},
		{"MissingMetricsNoChangeLt", cpu(100), Reading{Load: .6, Instances: 1, Missing: 1}, 2, 2},
		{"MissingMetricsUnreadyChange", cpu(50), Reading{Load: .45, Instances: 1, Missing: 1, Starting: 1}, 3, 3},
		{"MissingMetricsUnreadyScaleUp", cpu(50), Reading{Load: 2, Instances: 1, Missing: 1, Starting: 1}, 3, 4},
		{
			"MissingMetricsUnreadyScaleDown", cpu(50), Reading{Load: total(.1, .1), Instances: 2, Missing: 1, Starting: 1}, 4, 3,
		},
		{"DuringRollingUpdateWithMaxSurge", cpu(50), Reading{Load: total(.1, .1), Instances: 2, Missing: 1}, 2, 2},
		{"ComputedToleranceAlgImplementation", cpu(56), Reading{Load: 10 * .5, Instances: 10}, 10, 9},
		{"ComputedToleranceAlgImplementation, unscaling", cpu(55), Reading{Load: 10 * .5, Instances: 10}, 10, 10},
	} {
		spec := hpaSpec(c.target)
		if got := demandOf(&spec, []Reading{c.reading}, c.count); got.count != c.want {
			t.Errorf("%s: %d instances, HPA has %d", c.name, got.count, c.want)
		}
	}
}

// The paces are those that the documentation of HPA goes through: "10% of the pods a minute" from 80 pods, and its
// default.
func TestPacesOfHPA(t *testing.T) {
	t.Parallel()
	now := at(t, "UTC", "2026-06-01 12:00:00")
	minute := core.Duration(time.Minute)
	in := core.ScalePace{Most: []core.Bound{"4", "10%"}, Every: minute}
	var changes []core.ScaleChange
	var got []int
	for count := 80; count > 10 && len(got) < 12; now = now.Add(time.Minute) {
		least, _ := minByPace(&in, changes, now, count)
		changes = append(changes, core.ScaleChange{At: now, By: least - count})
		count = least
		got = append(got, count)
	}
	want := []int{72, 64, 57, 51, 45, 40, 36, 32, 28, 24, 20, 16}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("%v, HPA goes %v", got, want)
		}
	}
	out := core.ScalePace{Most: []core.Bound{"4", "100%"}}
	for _, c := range []struct{ count, most int }{{1, 5}, {3, 7}, {4, 8}, {5, 10}, {100, 200}} {
		if most, _ := maxByPace(&out, nil, now, c.count); most != c.most {
			t.Errorf("from %d to %d at once, HPA goes to %d", c.count, most, c.most)
		}
	}
	// Within the period the changes count from where it began.
	changes = []core.ScaleChange{{At: now.Add(-time.Minute), By: 50}, {At: now.Add(-10 * time.Second), By: 3}}
	if most, until := maxByPace(&out, changes, now, 6); most != 7 || !until.Equal(now.Add(5*time.Second)) {
		t.Errorf("to %d until %s, should be 7 for 5 s", most, until)
	}
}
