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
	backup := func(age time.Duration, edit func(*core.BackupRepository)) change {
		return func(tx *state.Tx, _ *core.ClusterStatus) {
			r := core.BackupRepository{
				Format: core.Format, Complete: now.Add(-age), Schedules: []core.BackupSchedule{{At: "0 * * * *"}},
			}
			if edit != nil {
				edit(&r)
			}
			state.BackupRepositories.Put(tx, core.BackupRepositoryObject, r)
		}
	}
	failing := func(action core.BackupAction) change {
		return backup(time.Minute, func(r *core.BackupRepository) {
			r.Failing = map[core.BackupAction]core.Failing{action: {}}
		})
	}
	drill := func(failure string) change {
		return func(tx *state.Tx, _ *core.ClusterStatus) {
			state.Drills.Put(tx, core.DrillObject, core.Drill{Format: core.Format, At: now.Add(-time.Hour), Failure: failure})
		}
	}
	// The service has a healthy instance of its active revision 2 on n1, and another instance on n2.
	survivor := func(service string, revision int, isHealthy, isReachable bool) change {
		return func(tx *state.Tx, s *core.ClusterStatus) {
			s.Members = append(s.Members, core.MemberView{Member: core.Member{Name: "n2"}, Reachable: isReachable})
			state.Services.Put(tx, service, core.Service{Format: core.Format, Name: service, Active: 2})
			for node, revision := range map[string]int{"n1": 2, "n2": revision} {
				state.Instances.Put(tx, node, core.Instance{
					Format: core.Format, ID: node, Service: service, Revision: revision, Node: node, Desired: core.DesiredRun,
				})
				state.InstanceStatuses.Put(tx, node, core.InstanceStatus{
					Format: core.Format, Phase: core.InstanceRunning, Healthy: isHealthy || node == "n1",
				})
			}
		}
	}
	// The volume of db is on n2, and its copy on n1.
	copyOnN1 := func(isN2Reachable bool) change {
		return func(tx *state.Tx, s *core.ClusterStatus) {
			s.Members = append(s.Members, core.MemberView{Member: core.Member{Name: "n2"}, Reachable: isN2Reachable})
			state.Services.Put(tx, "db", core.Service{Format: core.Format, Name: "db", Active: 1, Revision: 1})
			state.Revisions.Put(tx, "db/1", core.Revision{
				Format: core.Format, Service: "db", Number: 1,
				Spec: core.Spec{Volumes: []core.VolumeSpec{{Name: "data", Path: "data", Copies: 2}}},
			})
			state.Volumes.Put(tx, "db/data", core.Volume{Format: 1, Service: "db", Name: "data", Node: "n2", Number: 1})
			replica := core.VolumeReplica{
				Format: core.Format, Service: "db", Node: "n1", Source: "n2", State: core.ReplicaBehind,
				Volumes: []core.VolumeName{{Service: "db", Name: "data", Number: 1}},
			}
			state.VolumeReplicas.Put(tx, replica.ID(), replica)
		}
	}
	address := func(a core.AddressView) change {
		a.Address.Name, a.Nodes = "a", []string{"n1", "n2"}
		return func(_ *state.Tx, s *core.ClusterStatus) { s.Addresses = []core.AddressView{a} }
	}
	for want, arrange := range map[string]change{
		"can hold address a":     address(core.AddressView{Holders: []string{"n1"}, Unable: []string{"n2"}}),
		"not: address a":         address(core.AddressView{Holders: []string{"n1"}}),
		"critical no node holds": address(core.AddressView{}),
		"address a is unknown":   address(core.AddressView{Unreachable: []string{"n2"}}),
		"would cost is unknown":  func(_ *state.Tx, s *core.ClusterStatus) { s.Leader = "" },

		"n1 warning service sick would be down": survivor("sick", 2, false, true),
		"n1 warning service warm would be down": survivor("warm", 1, true, true),
		"n1 warning service cut would be down":  survivor("cut", 2, true, false),
		"not: until it has started":             survivor("web", 2, false, true),
		"not: would be down":                    survivor("web", 2, true, true),

		"n1 critical service db would have no data unless node n2 returns": copyOnN1(false),
		"not: last copy": copyOnN1(true),

		"warning no backups are set up":            func(*state.Tx, *core.ClusterStatus) {},
		"not: warning":                             backup(time.Minute, nil),
		"notice the last complete backup is 1m":    backup(time.Minute, nil),
		"critical the last complete backup is 20h": backup(20*time.Hour, nil),

		"backups are paused":            backup(0, func(r *core.BackupRepository) { r.Paused = true }),
		"there is no schedule":          backup(0, func(r *core.BackupRepository) { r.Schedules = nil }),
		"complete backup is 3s old":     backup(2100*time.Millisecond, func(*core.BackupRepository) {}),
		"has made no complete backup":   backup(0, func(r *core.BackupRepository) { r.Complete = time.Time{} }),
		"the last attempt has failed":   failing(core.BackupCreate),
		"check of the repository fails": failing(core.BackupCheck),

		"critical the last complete backup is 21h": backup(21*time.Hour, func(r *core.BackupRepository) { r.Paused = true }),
		"warning the age of the last complete":     backup(-30*24*time.Hour, nil),
		"old backups cannot be deleted":            failing(core.BackupPrune),

		"notice no drill": snapshot(time.Hour),
		"notice the last drill restored a snapshot 1h":      drill(""),
		"warning the last drill failed 1h0m0s ago: damaged": drill("damaged"),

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
			for _, r := range losses.Check(&losses.Facts{View: s.View(), Status: &status, Now: now}) {
				fmt.Fprintln(&got, r.Node, r.Severity, r.Message)
				if hasCommand := strings.Contains(r.Hint, "instar "); r.Code == "" || hasCommand != (r.Remedies != nil) {
					t.Errorf("the finding lacks its code or its commands: %+v", r)
				}
			}
			text, isAbsent := strings.CutPrefix(want, "not: ")
			if err != nil || strings.Contains(got.String(), text) == isAbsent {
				t.Errorf("error %v, findings:\n%s", err, &got)
			}
		})
	}
}
