package state_test

import (
	"slices"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

func TestMachineOfAPoolHoldsNoAddress(t *testing.T) {
	s := following(t, coretest.NewStore())
	update(t, s, func(tx *state.Tx) {
		for name, pool := range map[string]string{"n1": "", "workers-1": "workers"} {
			state.Members.Put(tx, name, core.Member{Format: core.Format, Name: name, State: core.MemberActive, Pool: pool})
			state.Nodes.Put(tx, name, core.Node{
				Format: core.Format, Name: name, Subnets: []string{"192.0.2.1/24"},
				Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local"}},
			})
		}
	})
	if nodes := state.AddressNodes(s.View(), "192.0.2.9"); !slices.Equal(nodes, []string{"n1"}) {
		t.Errorf("%v can hold the address", nodes)
	}
}
