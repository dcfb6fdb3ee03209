package agent

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core/platform/subnet"
	"github.com/instarhq/instar/core/state"
)

// subnetsEvery is how often the agent looks for changed IP addresses of its machine.
const subnetsEvery = 5 * time.Second

// subnets returns the subnets in which this node could hold a floating address. Only members of a cluster have them.
func (a *Agent) subnets() []string {
	if a.cfg.Relays == nil {
		return nil
	}
	return subnet.Own()
}

// publishSubnets publishes this node if its subnets or its address have changed.
func (a *Agent) publishSubnets() {
	stored, _ := state.Nodes.Get(a.view(), a.cfg.Node)
	if !slices.Equal(stored.Subnets, a.subnets()) || stored.Direct != a.directNetwork() {
		a.publishNode(a.cfg.Host.Targets())
	}
}
