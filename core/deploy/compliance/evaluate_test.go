package compliance

import (
	"testing"
	"testing/synctest"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func TestNodeThatIsDownHasNoHealthyTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := state.New(coretest.NewStore())
		go func() { _ = s.Run(t.Context()) }()
		_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
			for _, name := range []string{"n1", "n2"} {
				state.Nodes.Put(tx, name, core.Node{Format: 1, Name: name, Targets: []core.Target{{Healthy: true}}})
			}
			state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: 1, State: core.NodeDown})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}

		if nodes := Nodes(s.View()); len(nodes[0].Targets) != 1 || len(nodes[1].Targets) != 0 {
			t.Errorf("policies see %+v", nodes)
		}
	})
}
