package notice_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state/notice"
)

// describe returns the notices of a record that replaces before by after. nil stands for no object.
func describe(t *testing.T, kind core.Kind, id string, before, after any) []core.Notice {
	t.Helper()
	encode := func(v any) []byte {
		data, err := json.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	op := core.Op{Kind: kind, ID: id, Delete: after == nil}
	if after != nil {
		op.Value = encode(after)
	}
	rec := core.Record{
		Seq: 9, Txn: core.Txn{Meta: core.Meta{Principal: "controller", Time: time.Unix(1, 0)}, Ops: []core.Op{op}},
	}
	return notice.Of(&rec, func(k core.Kind, i string) ([]byte, bool) {
		if k != kind || i != id || before == nil {
			return nil, false
		}
		return encode(before), true
	})
}

func TestSentences(t *testing.T) {
	rollout := func(p core.RolloutPhase) *core.Rollout {
		return &core.Rollout{Format: 1, Service: "shop", Number: 2, From: 1, To: 2, Phase: p, Reason: "apply"}
	}
	failed := rollout(core.RolloutFailed)
	failed.Failure = &core.Failure{Message: "0 of 3 became healthy"}
	instance := func(p core.InstancePhase, healthy bool) *core.InstanceStatus {
		return &core.InstanceStatus{
			Format: 1, ID: "shop-a", Service: "shop", Node: "n2", Phase: p, Healthy: healthy, Verified: true,
			Unhealthy: "GET /: 503",
		}
	}
	killed := instance(core.InstanceGone, false)
	killed.Failure = &core.Failure{Message: "did not end within its grace of 10s, and was killed"}
	crashed := instance(core.InstanceFailed, false)
	crashed.Failure = &core.Failure{Message: "exited with status 1 after 212 ms", Logs: []string{"secret"}}
	node := func(healthy bool, version string) *core.Node {
		return &core.Node{
			Format: 1, Name: "n1", Version: version,
			Targets: []core.Target{
				{Kind: core.DriverCompute, Driver: "docker", Name: "local", Healthy: healthy, Reason: "no socket"},
			},
		}
	}
	status := func(s core.NodeState) *core.NodeStatus { return &core.NodeStatus{Format: 1, Node: "n2", State: s} }
	member := func(s core.MemberState, drain *core.Drain) *core.Member {
		return &core.Member{Format: 1, Name: "n4", Role: core.RoleWorker, Address: "10.0.0.4:4748", State: s, Drain: drain}
	}
	sched := func(f *core.Failing) *core.Schedule { return &core.Schedule{Format: 1, Name: "daily", Failing: f} }
	lease := func(n string) *core.Lease {
		return &core.Lease{Format: 1, Kind: "compute", Driver: "ec2", Target: "eu", Node: n}
	}
	saves := func(s core.VolumeState) *core.VolumeSnapshot {
		v := &core.VolumeSnapshot{Format: 1, Service: "redis", Name: "r2", Node: "n2", Reason: "before revision 2", State: s}
		if s == core.VolumeFailed {
			v.Failure = "no room"
		}
		return v
	}
	volume := func(number, removed int) *core.Volume {
		return &core.Volume{Format: 1, Service: "redis", Name: "data", Node: "n2", Number: number, Removed: removed}
	}
	for _, c := range []struct {
		kind          core.Kind
		id            string
		before, after any
		want          string // sentences, one a line
		severity      core.Severity
	}{
		{
			core.KindService, "shop", nil, &core.Service{Format: 1, Name: "shop", Count: 3},
			"service shop is new, with 3 wanted instances", core.SeverityNotice,
		},
		{
			core.KindService, "shop", &core.Service{Format: 1, Name: "shop", Count: 3},
			&core.Service{Format: 1, Name: "shop", Count: 5}, "service shop is scaled from 3 to 5 instances",
			core.SeverityNotice,
		},
		{core.KindService, "shop", &core.Service{Format: 1}, nil, "service shop is gone", core.SeverityNotice},
		{
			core.KindService, "shop", &core.Service{Format: 1, Name: "shop"},
			&core.Service{
				Format: 1, Name: "shop", Unplaced: &core.Unplaced{Instances: 2, Reason: "wanted 2, room for 0: n1/local"},
			},
			"service shop has no room for 2 of its instances: wanted 2, room for 0: n1/local", core.SeverityWarning,
		},
		{
			core.KindService, "shop", &core.Service{Format: 1, Name: "shop", Unplaced: &core.Unplaced{Instances: 2}},
			&core.Service{Format: 1, Name: "shop"},
			"service shop has room for all of its instances again", core.SeverityNotice,
		},
		{
			core.KindInstance, "shop-a", &core.Instance{Format: 1, ID: "shop-a", Node: "n1", Desired: core.DesiredRun},
			&core.Instance{
				Format: 1, ID: "shop-a", Node: "n1", Desired: core.DesiredRun,
				Reason: "moved to where there is more room, as local:ann has asked",
			},
			"instance shop-a on n1 will be replaced: moved to where there is more room, as local:ann has asked",
			core.SeverityNotice,
		},
		{
			core.KindInstance, "shop-a", &core.Instance{Format: 1, ID: "shop-a", Desired: core.DesiredRun},
			&core.Instance{Format: 1, ID: "shop-a", Desired: core.DesiredDrain, Reason: "superseded by revision 3"}, "", "",
		},
		{
			core.KindRollout, "shop/2", nil, rollout(core.RolloutProvisioning),
			"rollout shop/2 has begun: revision 1 → 2: apply", core.SeverityNotice,
		},
		{
			core.KindRollout, "shop/2", rollout(core.RolloutVerifying), rollout(core.RolloutSwitching),
			"rollout shop/2 switches the traffic to revision 2", core.SeverityNotice,
		},
		{core.KindRollout, "shop/2", rollout(core.RolloutBaking), rollout(core.RolloutBaking), "", ""},
		{
			core.KindRollout, "shop/2", rollout(core.RolloutVerifying), failed,
			"rollout shop/2 has failed: 0 of 3 became healthy", core.SeverityWarning,
		},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceRunning, true), crashed,
			"instance shop-a on n2 has failed: exited with status 1 after 212 ms", core.SeverityWarning,
		},
		{core.KindInstanceStatus, "shop-a", crashed, crashed, "", ""},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceRunning, true),
			instance(core.InstanceRunning, false), "instance shop-a on n2 is not healthy: GET /: 503", core.SeverityWarning,
		},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceRunning, false),
			instance(core.InstanceRunning, true), "instance shop-a on n2 is healthy again", core.SeverityNotice,
		},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceRunning, true),
			instance(core.InstanceDraining, false), "", "",
		},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceDestroying, false), killed,
			"instance shop-a on n2 did not end within its grace of 10s, and was killed", core.SeverityWarning,
		},
		{
			core.KindInstanceStatus, "shop-a", instance(core.InstanceDestroying, false),
			instance(core.InstanceGone, false), "", "",
		},
		{
			core.KindNodeStatus, "n2", nil, status(core.NodeUnreachable),
			"node n2 is unreachable: its instances leave the routes", core.SeverityWarning,
		},
		{
			core.KindNodeStatus, "n2", status(core.NodeUnreachable), status(core.NodeDown),
			"node n2 is down: instances that can move are replaced elsewhere", core.SeverityCritical,
		},
		{core.KindNodeStatus, "n2", status(core.NodeDown), status(core.NodeReady), "node n2 is back", core.SeverityNotice},
		{
			core.KindNode, "n1", node(true, "1"), node(false, "1"),
			`compute docker "local" on n1 is not healthy: no socket`, core.SeverityWarning,
		},
		{
			core.KindNode, "n1", node(false, "1"), node(true, "2"),
			"node n1 runs instard 2; it was 1\ncompute docker \"local\" on n1 is healthy", core.SeverityNotice,
		},
		{
			core.KindMember, "n4", nil, member(core.MemberActive, nil),
			"node n4 has joined as a worker, at 10.0.0.4:4748", core.SeverityNotice,
		},
		{
			core.KindMember, "n4", member(core.MemberActive, nil), member(core.MemberRemoved, nil),
			"node n4 is removed from the cluster", core.SeverityWarning,
		},
		{
			core.KindMember, "n4", member(core.MemberActive, nil), member(core.MemberActive, &core.Drain{By: "local:root"}),
			"node n4 is being drained by local:root", core.SeverityNotice,
		},
		{
			core.KindLease, "compute/ec2/eu", lease("n1"), lease("n2"), `n2 manages compute ec2 "eu" now; it was n1`,
			core.SeverityNotice,
		},
		{
			core.KindSchedule, "daily", sched(nil), sched(&core.Failing{Error: "no room"}),
			"snapshots of the schedule daily fail: no room", core.SeverityWarning,
		},
		{
			core.KindDrill, "newest", nil,
			&core.Drill{Format: 1, Place: "/backup", File: "a.snapshot", Records: 7, Took: core.Duration(time.Second)},
			"a drill has restored a.snapshot with 7 records in 1s", core.SeverityNotice,
		},
		{
			core.KindDrill, "newest", nil, &core.Drill{Format: 1, Place: "/backup", Failure: "it is cut off"},
			"the newest snapshot in /backup cannot be restored: it is cut off", core.SeverityWarning,
		},
		{
			core.KindSchedule, "daily", sched(&core.Failing{Error: "no room"}), sched(nil),
			"snapshots of the schedule daily work again", core.SeverityNotice,
		},
		{
			core.KindRecovery, core.RecoveryObject, &core.Recovery{Format: 1}, nil,
			"the recovery is complete: what runs matches the restored state", core.SeverityNotice,
		},
		{core.KindVolume, "redis/data", nil, volume(1, 0), "volume redis/data is on n2", core.SeverityNotice},
		{core.KindVolume, "redis/data", volume(1, 0), volume(1, 0), "", ""},
		{
			core.KindVolumeSnapshot, "redis/r2", saves(core.VolumeSaving), saves(core.VolumeSaved),
			"snapshot redis/r2 of volumes is taken: before revision 2", core.SeverityNotice,
		},
		{
			core.KindVolumeSnapshot, "redis/r2", saves(core.VolumeWaiting), saves(core.VolumeFailed),
			"snapshot redis/r2 of volumes has failed: no room", core.SeverityWarning,
		},
		{core.KindVolumeSnapshot, "redis/r2", saves(core.VolumeReady), saves(core.VolumeSaving), "", ""},
		{
			core.KindVolumeRestore, "redis", nil,
			&core.VolumeRestore{Format: 1, Service: "redis", Snapshot: "r2", State: core.VolumeRestored},
			"the data of redis is that of snapshot r2", core.SeverityNotice,
		},
		{
			core.KindVolume, "redis/data", volume(1, 0), volume(1, 1),
			"volume redis/data is removed; n2 deletes its data", core.SeverityNotice,
		},
		{core.KindToken, "t", nil, &core.Token{Format: 1, ID: "t"}, "", ""},
	} {
		var lines []string
		for _, n := range describe(t, c.kind, c.id, c.before, c.after) {
			lines = append(lines, n.Message)
			if n.Seq != 9 || n.By != "controller" || n.Object != string(c.kind)+"/"+c.id || n.Severity != c.severity {
				t.Errorf("%s: %+v", c.want, n)
			}
		}
		if got := strings.Join(lines, "\n"); got != c.want {
			t.Errorf("%s %s:\n got %q\nwant %q", c.kind, c.id, got, c.want)
		}
	}
}

// An object that cannot be decoded has no notice. The other operations of the record still have theirs.
func TestUnreadable(t *testing.T) {
	rec := core.Record{Seq: 2, Txn: core.Txn{Ops: []core.Op{
		{Kind: core.KindRollout, ID: "x", Value: []byte("{")},
		{Kind: core.KindService, ID: "a", Value: []byte(`{"format":1,"name":"a"}`)},
	}}}
	got := notice.Of(&rec, func(core.Kind, string) ([]byte, bool) { return []byte("["), true })
	if len(got) != 1 || got[0].Service != "a" {
		t.Errorf("%+v", got)
	}
}
