package volumes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestDifferenceStaysUntilAnOperatorFindsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newReplicated(t)
		request := func() {
			<-time.After(time.Minute)
			c.put(func(tx *state.Tx) {
				for _, id := range []string{"db/n2", "db/n3"} {
					change(tx, state.VolumeReplicas, id, func(r *core.VolumeReplica) { r.Requested = time.Now() })
				}
			})
		}
		report := func(node string, result core.VolumeComparison, hasProblem bool) {
			t.Helper()
			<-time.After(time.Minute)
			c.put(func(tx *state.Tx) {
				state.ReportComparison(tx, &core.VolumeReplica{Service: "db", Node: node}, &result)
			})

			vol, _ := state.Volumes.Get(c.state.View(), "db/data")
			replica, _ := state.VolumeReplicas.Get(c.state.View(), "db/"+node)
			isVerified := time.Since(replica.Verified) < time.Minute
			if (vol.Differed != nil) != hasProblem || isVerified != result.IsComplete() || !replica.Requested.IsZero() {
				t.Fatalf("after %+v: %+v, %+v", result, vol.Differed, replica)
			}
		}

		request()
		report("n2", core.VolumeComparison{Requested: true, Differences: 1}, true)
		report("n3", core.VolumeComparison{Requested: true}, true)
		report("n2", core.VolumeComparison{}, true)
		request()
		report("n2", core.VolumeComparison{Requested: true, Failure: "broken"}, true)
		report("n3", core.VolumeComparison{Requested: true}, false)
		report("n3", core.VolumeComparison{Partial: true, Differences: 1}, true)

		request()
		c.nodeIs("n2", core.NodeDown)
		if r, _ := state.VolumeReplicas.Get(c.state.View(), "db/n2"); !r.Requested.IsZero() || r.Comparison.IsComplete() {
			t.Errorf("a request to a node that is down: %+v", r)
		}
	})
}
