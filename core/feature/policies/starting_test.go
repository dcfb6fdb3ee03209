package policies_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// The instances of a rollout are checked before they get the traffic, for example while it waits for an approval.
func TestViolationOfAStartingRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.runs("web", 1, "good")
		desire := func(revision int) {
			c.put(func(tx *state.Tx) {
				spec := core.Spec{Artifact: core.Artifact{Source: "bad"}, Compute: core.Compute{Driver: "process"}}
				state.Revisions.Put(tx, "web/2", core.Revision{Format: 1, Service: "web", Number: 2, Spec: spec})
				state.Services.Put(tx, "web", core.Service{
					Format: 1, Name: "web", Count: 1, Revision: revision, Active: 1, Revisions: 2,
				})
			})
		}
		desire(2)
		c.declare(core.DeclaredPolicy{
			Name: "good", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.artifact.source == 'good'"},
		})
		if found := c.after(time.Minute); found[core.ViolationID("good", "web")].Revision != 2 {
			t.Errorf("during the rollout: %+v", found)
		}
		desire(1)
		if found := c.after(time.Minute); len(found) != 0 {
			t.Errorf("after its abort: %+v", found)
		}
	})
}
