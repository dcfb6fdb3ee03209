package server_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/apitest"
	"github.com/instarhq/instar/core/state"
)

// Without a leader, all views of services have the time since when they may be outdated.
func TestStatusWithoutALeader(t *testing.T) {
	f := apitest.New(t)
	f.Shop(t)
	since := time.Date(2026, 3, 1, 14, 3, 7, 0, time.UTC)
	f.LoseLeader(since)
	status, err := f.Status(t.Context())
	if err != nil || status.Leader != "" || !status.AsOf.Equal(since) || len(status.Risks) != 1 ||
		!strings.Contains(status.Risks[0].Message, "no leader since 2026-03-01 14:03:07") {
		t.Errorf("%+v, %v", status, err)
	}
	svc, err := f.Service(t.Context(), "shop", 0)
	if err != nil || !svc.AsOf.Equal(since) || !strings.Contains(svc.Waiting, "a leader") ||
		!strings.Contains(svc.Rollout.Progress.Undecided, "a leader") {
		t.Errorf("%+v, %v", svc, err)
	}
	f.LoseLeader(time.Time{})
	svc, err = f.Service(t.Context(), "shop", 0)
	if err != nil || !svc.AsOf.IsZero() || svc.Waiting != "" || svc.Rollout.Progress.Undecided != "" {
		t.Errorf("with a leader: %+v, %v", svc, err)
	}
}

func TestRisks(t *testing.T) {
	crowd := func(tx *state.Tx) {
		for i := range 3 {
			name := fmt.Sprint("n", i+1)
			state.Nodes.Put(tx, name, core.Node{
				Format: 1, Name: name,
				Targets: []core.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local", Healthy: true}},
			})
		}
	}
	for name, c := range map[string]struct {
		change func(*state.Tx)
		want   string
		hint   string
	}{
		"all on one node": {crowd, "n1 has 4, n2 has 0", "instar service rebalance"},
		"the others are drained": {func(tx *state.Tx) {
			crowd(tx)
			for _, name := range []string{"n2", "n3"} {
				state.Members.Put(tx, name, core.Member{Format: 1, Name: name, State: core.MemberActive, Drain: &core.Drain{}})
			}
		}, "", ""},
		"no room": {func(tx *state.Tx) {
			svc, _ := state.Services.Get(tx, "shop")
			svc.Unplaced = &core.Unplaced{Instances: 2, Reason: "wanted 2, room for 0: n1/local"}
			state.Services.Put(tx, "shop", svc)
		}, "service shop has no room for 2 instances: wanted 2, room for 0: n1/local", "start missing nodes"},
		"once, on a node that is down": {func(tx *state.Tx) {
			once := core.Revision{Format: 1, Service: "shop", Number: 1, Spec: core.Spec{Single: true}}
			state.Revisions.Put(tx, core.RevisionID("shop", 1), once)
			state.NodeStatuses.Put(tx, "n1", core.NodeStatus{Format: 1, Node: "n1", State: core.NodeDown})
		}, "service shop waits for node n1, which is down since 00:00:00 UTC: shop-", "instar cluster remove n1"},
		"several, on a node that is down": {func(tx *state.Tx) {
			state.NodeStatuses.Put(tx, "n1", core.NodeStatus{Format: 1, Node: "n1", State: core.NodeDown})
		}, "service shop is down: node n1 does not answer", "start the node again"},
		"a schedule fails": {func(tx *state.Tx) {
			state.Schedules.Put(tx, "nightly", core.Schedule{
				Format: 1, Name: "nightly", Failing: &core.Failing{Error: "no space left"},
			})
		}, "no space left", "instar snapshot schedule list"},
		"snapshots without a recovery key": {func(tx *state.Tx) {
			state.Schedules.Put(tx, "nightly", core.Schedule{Format: 1, Name: "nightly"})
			state.Secrets.Put(tx, "db", core.Secret{Format: 1, Name: "db"})
		}, "secrets cannot be restored", "instar secret recovery-key"},
		"two schedules in one place": {func(tx *state.Tx) {
			state.Schedules.Put(tx, "hourly", core.Schedule{Format: 1, Name: "hourly", URL: "/backup", Keep: 24})
			state.Schedules.Put(tx, "nightly", core.Schedule{Format: 1, Name: "nightly", URL: "file:///backup/", Volumes: true})
		}, "the longer retention applies to both", "its own directory"},
		"restored": {func(tx *state.Tx) {
			state.Recoveries.Put(tx, core.RecoveryObject, core.Recovery{Format: 1})
		}, "until the recovery is approved", "instar recovery approve"},
	} {
		t.Run(name, func(t *testing.T) {
			f := apitest.New(t)
			f.Shop(t)
			f.Put(t, c.change)
			status, err := f.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case c.want == "" && len(status.Risks) > 0:
				t.Errorf("%+v", status.Risks)
			case c.want != "" && (len(status.Risks) != 1 || !strings.Contains(status.Risks[0].Message, c.want) ||
				!strings.Contains(status.Risks[0].Hint, c.hint)):
				t.Errorf("%+v, want %q", status.Risks, c.want)
			}
		})
	}
}
