package losses_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/observe/losses"
	"github.com/instarhq/instar/core/state"
)

func TestCheck(t *testing.T) {
	now := time.Now()
	type change func(*state.Tx, *core.ClusterStatus)
	snapshot := func(age time.Duration) change {
		return func(tx *state.Tx, _ *core.ClusterStatus) {
			state.Schedules.Put(tx, "s", core.Schedule{
				Format: core.Format, Name: "s", Every: core.Duration(time.Hour), Last: &core.Taken{Time: now.Add(-age)},
			})
		}
	}
	for want, arrange := range map[string]change{
		"n1 notice the other nodes can take over":      func(*state.Tx, *core.ClusterStatus) {},
		"n1 critical the cluster would have no quorum": func(_ *state.Tx, s *core.ClusterStatus) { s.Tolerates = 0 },
		"critical the cluster has no leader":           func(_ *state.Tx, s *core.ClusterStatus) { s.Leader = "" },
		"n1 warning the node is unreachable": func(_ *state.Tx, s *core.ClusterStatus) {
			s.Members[0].Reachable = false
		},
		"n1 critical no other reachable node can hold": func(_ *state.Tx, s *core.ClusterStatus) {
			s.Addresses = []core.AddressView{
				{Holders: []string{"n1"}, Nodes: []string{"n1", "n2"}, Unreachable: []string{"n2"}},
			}
		},
		"n1 critical an instance of service web would not be replaced": func(tx *state.Tx, _ *core.ClusterStatus) {
			state.Instances.Put(tx, "web-a", core.Instance{
				Format: core.Format, ID: "web-a", Service: "web", Revision: 1, Node: "n1", Desired: core.DesiredRun,
			})
		},
		"notice the last snapshot of schedule s is 1h":  snapshot(time.Hour),
		"warning the last snapshot of schedule s is 3h": snapshot(3 * time.Hour),
	} {
		t.Run(want, func(t *testing.T) {
			status := core.ClusterStatus{Leader: "n1", Tolerates: 1, Members: []core.MemberView{
				{Member: core.Member{Name: "n1"}, Voter: true, Reachable: true},
			}}
			s := state.New(coretest.NewStore())
			go func() { _ = s.Run(t.Context()) }() // ends with the test
			_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
				arrange(tx, &status)
				return nil
			})
			var got strings.Builder
			for _, r := range losses.Check(s.View(), &status, now) {
				fmt.Fprintln(&got, r.Node, r.Severity, r.Message)
			}
			if err != nil || !strings.Contains(got.String(), want) {
				t.Errorf("error %v, findings:\n%s", err, &got)
			}
		})
	}
}
