package links

import (
	"fmt"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// Revision 1 is warm, 2 serves, and 3 is new.
func TestChooseSibling(t *testing.T) {
	type instance struct {
		revision  int
		node      string
		isHealthy bool
	}
	for name, tc := range map[string]struct {
		instances []instance
		pin, want int // revisions
	}{
		"serving":          {[]instance{{1, "n1", true}, {3, "n1", true}, {2, "n1", true}}, 0, 2},
		"pinned":           {[]instance{{2, "n1", true}, {3, "n1", false}}, 3, 3},
		"starting":         {[]instance{{1, "n1", true}, {2, "n1", false}}, 0, 2},
		"serves elsewhere": {[]instance{{2, "n2", true}, {2, "n1", false}, {3, "n1", true}}, 0, 0},
	} {
		st := state.New(coretest.NewStore())
		go func() { _ = st.Run(t.Context()) }()
		_, err := st.Update(t.Context(), core.Meta{Principal: "controller", Verb: "test.put"}, func(tx *state.Tx) error {
			state.Services.Put(tx, "db", core.Service{Format: 1, Name: "db", Previous: 1, Active: 2, Revision: 3})
			for i, in := range tc.instances {
				id := fmt.Sprint("db-", i)
				state.Instances.Put(tx, id, core.Instance{
					Format: 1, ID: id, Service: "db", Revision: in.revision, Node: in.node, Desired: core.DesiredRun,
				})
				state.InstanceStatuses.Put(tx, id, core.InstanceStatus{
					Format: 1, ID: id, Service: "db", Node: in.node, Phase: core.InstanceRunning, Healthy: in.isHealthy,
					IP: fmt.Sprint("192.0.2.", in.revision),
				})
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		l := &Links{cfg: Config{Node: "n1"}}
		if got := l.chooseSibling(st.View(), "db", tc.pin).IP; int(got.As16()[15]) != tc.want {
			t.Errorf("%s: got %s, want revision %d", name, got, tc.want)
		}
	}
}
