package core_test

import (
	"encoding/json"
	"testing"

	"github.com/instarhq/instar/core"
)

func decode[T any](t *testing.T, record string) *T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(record), &v); err != nil {
		t.Fatal(err)
	}
	return &v
}

// Each fact holds in a record of 1.0.0, which has only its sentence, and in a new record with any words. The sentence
// alone does not make it hold in a new record, so a user's text cannot imitate it.
func TestFactsOfOldAndNewRecords(t *testing.T) {
	move := &core.VolumeMove{Service: "db", Name: "m1", To: "n2"}
	snapshot := &core.VolumeSnapshot{Service: "db", Name: "s1"}

	for _, c := range []struct {
		holds                   func(record string) bool
		released, typed, denied string
	}{{
		func(s string) bool { return decode[core.Drain](t, s).IsForPatch("p1") },
		`{"reason": "patch p1"}`,
		`{"reason": "x", "purpose": "patch", "patch": "p1"}`,
		`{"reason": "patch p1", "purpose": "operator"}`,
	}, {
		func(s string) bool { return decode[core.Instance](t, s).IsReplacedForMove(move) },
		`{"reason": "its data moves to node n2"}`,
		`{"reason": "x", "asked_by": "volume_move/db/m1"}`,
		`{"reason": "its data moves to node n2", "asked_by": "volume_move/db/m0"}`,
	}, {
		func(s string) bool { return decode[core.Instance](t, s).IsReplacedForSnapshot(snapshot) },
		`{"reason": "snapshot db/s1 of its data"}`,
		`{"reason": "x", "asked_by": "volume_snapshot/db/s1"}`,
		`{"reason": "unhealthy"}`,
	}, {
		func(s string) bool { return decode[core.Failure](t, s).IsOutOfMemory() },
		`{"message": "web-a on n1: killed because it used more memory than its limit"}`,
		`{"message": "x", "kind": "out_of_memory"}`,
		`{"message": "exited with status 1; it says \"out of memory\""}`,
	}, {
		func(s string) bool { return decode[core.Failure](t, s).Way() == "exited with status 1" },
		`{"message": "exited with status 1 after 27ms"}`,
		`{"message": "x", "kind": "exited", "exit": {"code": 1}}`,
		`{"message": "exited with status 1 after 27ms", "kind": "exited", "exit": {"code": 2}}`,
	}, {
		func(s string) bool { return decode[core.Failure](t, s).InstanceID() == "web-a" },
		`{"message": "web-a on n1: exited"}`,
		`{"message": "x", "instance": "web-a"}`,
		`{"message": "web-a on n1: exited", "instance": "web-b"}`,
	}, {
		func(s string) bool { return decode[core.RouteStatus](t, s).UnreachedNode() == "n2" },
		`{"failure": "instance web-a of node n2 cannot be reached through its relay at 192.0.2.2:7404"}`,
		`{"failure": "x", "unreached": "n2"}`,
		`{"failure": "address already in use"}`,
	}, {
		func(s string) bool {
			return decode[core.Rollout](t, s).EffectiveRequest().Action == core.RolloutForRenewal
		},
		`{"author": "patcher", "reason": "instances become no older than 30d"}`,
		`{"reason": "x", "request": {"action": "renewal"}}`,
		`{"author": "patcher", "reason": "instances become no older than 30d", "request": {"action": "other"}}`,
	}, {
		func(s string) bool {
			want := core.RolloutRequest{Action: core.RolloutForRollback, By: "token:ann", Reason: "wrong prices"}
			return decode[core.Rollout](t, s).EffectiveRequest() == want
		},
		`{"reason": "rollback requested by token:ann: wrong prices"}`,
		`{"reason": "x", "request": {"action": "rollback", "by": "token:ann", "reason": "wrong prices"}}`,
		`{"reason": "rollback requested by token:ann: wrong prices", "request": {"action": "other"}}`,
	}, {
		func(s string) bool { return decode[core.Rollout](t, s).EffectiveAbort().Service == "api" },
		`{"abort_asked": "service api of environment shop: abort requested by token:ann"}`,
		`{"abort_asked": "x", "abort": {"cause": "environment", "service": "api"}}`,
		`{"abort_asked": "service api of environment shop: x", "abort": {"cause": "operator"}}`,
	}, {
		func(s string) bool {
			return decode[core.Rollout](t, s).EffectiveAbort().Cause == core.AbortedByOperator
		},
		`{"abort_asked": "abort requested by token:ann"}`,
		`{"abort_asked": "x", "abort": {"cause": "operator"}}`,
		`{"abort_asked": "web-a on n1: stop requested by its parent", "abort": {"cause": "failure"}}`,
	}, {
		func(s string) bool { return decode[core.Canary](t, s).IsPausedByAnalysis() },
		`{"paused": "paused by its analysis: too few requests"}`,
		`{"paused": "x", "pause_cause": "analysis"}`,
		`{"paused": "paused by its analysis", "pause_cause": "operator"}`,
	}, {
		func(s string) bool { return decode[core.TaskRun](t, s).AwaitsRoom() },
		`{"waiting": "room: wanted 1, room for 0"}`,
		`{"waiting": "x", "awaits": "room"}`,
		`{"waiting": "room: x", "awaits": "other"}`,
	}, {
		func(s string) bool {
			return decode[core.Progress](t, s).WaitsFor(core.WaitForTask, core.WaitForApproval)
		},
		`{"waiting": "revision 2 has 0 of 1 approvals, until 12:00: instar rollout approve web/2"}`,
		`{"waiting": "x", "waits": [{"kind": "other", "text": "x"}, {"kind": "approval", "text": "x"}]}`,
		`{"waiting": "task x", "waits": [{"kind": "other", "text": "task x"}]}`,
	}} {
		for record, want := range map[string]bool{c.released: true, c.typed: true, c.denied: false} {
			if c.holds(record) != want {
				t.Errorf("the fact should be %t in %s", want, record)
			}
		}
	}
}
