package features_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/recovery"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/findings"
)

// I10: a drifted instance, for example after its driver has lost its state, serves during a recovery until its
// replacement serves.
func TestI10RecoveryReplacesWhatServes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.apply(version("shop", 1, 3))
		w.rest("shop", 1, 3)
		before := w.instances()
		w.restored()
		rev, _ := state.Revisions.Get(w.state.View(), "shop/1")
		var found []findings.Listed
		for _, id := range before {
			found = append(found, findings.Listed{
				ID: id, Cluster: "1234", Service: "shop", Revision: rev.Digest, Running: true, Hollow: true,
				Addresses: map[string]string{"http": "127.0.0.1:8000"},
			})
		}
		w.find(found...)
		_, err := recovery.Approve(w.ctx, w.state, ann(), core.ApproveRequest{}, time.Now)
		w.must(err)
		w.until("three others", func(v *state.View) bool {
			route, _ := state.Routes.Get(v, "shop")
			serving := 0
			w.set(func() {
				for _, p := range route.Pools {
					for _, e := range p.Endpoints {
						if _, runs := w.backend[e.Instance]; runs {
							serving++
						}
					}
				}
			})
			if serving < 3 {
				t.Fatalf("the route sends to %d instances that run: %+v", serving, route.Pools)
			}
			return !slices.ContainsFunc(w.instances(), func(id string) bool { return slices.Contains(before, id) })
		})
		w.rest("shop", 1, 3)
	})
}
