package sdktest_test

import (
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/sdktest/mutant"
)

func TestTheSuiteSeesEachFieldOfCompute(t *testing.T) {
	skipUnlessThorough(t)
	t.Parallel()
	mutant.Prove(t, "compute", func(fault *mutant.Fault) []sdktest.Check {
		via := func(t sdktest.T, d sdk.Compute) sdk.Compute { return mutant.Serve(t, fault, d) }
		return sdktest.ComputeChecks(func(t sdktest.T) sdktest.ComputeFixture {
			f := soundComputeFixture("", false, via)(t)
			fault.Hurry(&f.Harness, time.Second)
			if t.Name() == "logs/follow-ends" {
				f.Soon = 20 * time.Second // it watches Logs for a part of this time, also on a busy machine
			}
			return f
		})
	})
}

func TestTheSuiteSeesEachFieldOfTraffic(t *testing.T) {
	skipUnlessThorough(t)
	t.Parallel()
	mutant.Prove(t, "traffic", func(fault *mutant.Fault) []sdktest.Check {
		via := func(t sdktest.T, d sdk.Traffic) sdk.Traffic { return mutant.Serve(t, fault, d) }
		return sdktest.TrafficChecks(func(t sdktest.T) sdktest.TrafficFixture {
			f := soundTrafficFixture("", false, via)(t)
			fault.Hurry(&f.Harness, time.Second)
			return f
		})
	})
}

func TestTheSuiteSeesEachFieldOfMetrics(t *testing.T) {
	t.Parallel()
	mutant.Prove(t, "metrics", func(fault *mutant.Fault) []sdktest.Check {
		via := func(t sdktest.T, d sdk.Metrics) sdk.Metrics { return mutant.Serve(t, fault, d) }
		return sdktest.MetricsChecks(func(t sdktest.T) sdktest.MetricsFixture {
			f := soundMetricsFixture("", false, via)(t)
			fault.Hurry(&f.Harness, time.Second)
			return f
		})
	})
}

// skipUnlessThorough is the mark soak.Slow, which this module cannot import.
func skipUnlessThorough(t *testing.T) {
	t.Helper()
	info, _ := debug.ReadBuildInfo()
	if testing.Short() && !slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("make test RACE=1 runs it")
	}
}
