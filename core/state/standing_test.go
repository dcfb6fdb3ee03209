package state_test

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// An agent's report of an instance counts as long as its node answers.
func TestStandings(t *testing.T) {
	at := time.Date(2026, 3, 1, 14, 3, 7, 0, time.UTC)
	away := func(s core.NodeState) func(*state.Tx) {
		return func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n1", core.NodeStatus{Format: core.Format, Node: "n1", State: s, Since: at})
		}
	}
	looking := func(found *core.Finding) func(*state.Tx) {
		return func(tx *state.Tx) {
			state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: core.Format, Since: at})
			if found != nil {
				found.Format, found.Node, found.Driver, found.Target, found.Instance = core.Format, "n1", "process",
					"local", "web-a"
				state.Findings.Put(tx, core.FindingID("n1", "process", "local", "web-a"), *found)
			}
		}
	}
	for name, c := range map[string]struct {
		change  func(*state.Tx)
		healthy bool
		why     string
	}{
		"as reported":             {func(*state.Tx) {}, true, ""},
		"its node is back":        {away(core.NodeReady), true, ""},
		"its node is unreachable": {away(core.NodeUnreachable), false, "node n1 is unreachable since 14:03:07 UTC"},
		"its node is down":        {away(core.NodeDown), false, "node n1 is down since 14:03:07 UTC"},
		"restored, not found":     {looking(nil), false, "has not been found yet"},
		"restored, not there":     {looking(&core.Finding{Class: core.ClassMissing}), false, "is not there"},
		"restored, found again":   {looking(&core.Finding{Class: core.ClassAdopt}), true, ""},
		"restored, found sick": {
			looking(&core.Finding{Class: core.ClassAdopt, Unhealthy: "GET /: 503"}), false, "GET /: 503",
		},
		"its node was removed": {func(tx *state.Tx) {
			state.Members.Put(tx, "n1", core.Member{Format: core.Format, Name: "n1", State: core.MemberRemoved})
		}, false, "removed from the cluster"},
		"on a target that all nodes share": {func(tx *state.Tx) {
			away(core.NodeDown)(tx)
			lease := core.Lease{Format: core.Format, Kind: "compute", Driver: "process", Target: "local", Node: "n1"}
			state.Leases.Put(tx, core.LeaseID(core.DriverCompute, "process", "local"), lease)
		}, true, ""},
		"one traffic node of three does not reach it": {entries("n1", "", "n2", "n1", "n3", ""), true, ""},
		"only its own node reaches it": {
			entries("n1", "", "n2", "n1", "n3", "n1"), false, "traffic of n2, n3 does not reach it: its relay does not answer",
		},
		"its own node carries no route": {entries("n2", "n1"), false, "traffic of n2 does not reach it"},
		"another node is not reached":   {entries("n1", "n2", "n2", "n3", "n3", "n2"), true, ""},
		"the node that does not reach it is down": {func(tx *state.Tx) {
			entries("n1", "", "n2", "n1")(tx)
			state.NodeStatuses.Put(tx, "n2", core.NodeStatus{Format: core.Format, Node: "n2", State: core.NodeDown, Since: at})
		}, true, ""},
		"it listens for others itself": {func(tx *state.Tx) {
			entries("n1", "", "n2", "n1")(tx)
			status, _ := state.InstanceStatuses.Get(tx, "web-a")
			status.Addresses = map[string]string{"http": "10.0.0.1:80"}
			state.InstanceStatuses.Put(tx, "web-a", status)
		}, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := following(t, coretest.NewStore())
			inst := core.Instance{
				Format: core.Format, ID: "web-a", Service: "web", Node: "n1", Driver: "process", Target: "local",
				Desired: core.DesiredRun,
			}
			update(t, s, func(tx *state.Tx) {
				state.InstanceStatuses.Put(tx, "web-a", core.InstanceStatus{
					Format: core.Format, ID: "web-a", Service: "web", Node: "n1", Phase: core.InstanceRunning,
					Healthy: true, HealthySince: at,
					Addresses: map[string]string{"http": "127.0.0.1:21001"},
				})
				c.change(tx)
			})
			got, reported := state.StandingsOf(s.View()).Of(&inst)
			if !reported || got.Healthy != c.healthy ||
				got.Runs != (c.healthy || strings.Contains(c.why, "traffic of")) || !strings.Contains(got.Unhealthy, c.why) {
				t.Errorf("%+v, want healthy %t %q", got, c.healthy, c.why)
			}
			if got.HealthySince.IsZero() == c.healthy {
				t.Errorf("healthy since %s", got.HealthySince)
			}
			if _, reported := state.StandingsOf(s.View()).Of(&core.Instance{ID: "web-b", Node: "n1"}); reported {
				t.Error("an instance without a report has a standing")
			}
		})
	}
}

// entries writes nodes that carry the route web, each with the name of a node that it cannot reach, or "".
func entries(pairs ...string) func(*state.Tx) {
	return func(tx *state.Tx) {
		state.Routes.Put(tx, "web", core.Route{
			Format: core.Format, Name: "web", Service: "web", Spec: core.RouteSpec{Name: "web", Driver: "proxy"},
		})
		for i := 0; i < len(pairs); i += 2 {
			n := core.Node{
				Format: core.Format, Name: pairs[i],
				Targets: []core.Target{{Kind: core.DriverTraffic, Driver: "proxy", Name: "local", Healthy: true}},
			}
			if pairs[i+1] != "" {
				n.Unreached = map[string]string{pairs[i+1]: "its relay does not answer"}
			}
			state.Nodes.Put(tx, n.Name, n)
		}
	}
}
