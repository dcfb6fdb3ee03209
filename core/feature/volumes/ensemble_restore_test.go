package volumes_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/volumes"
	"github.com/instarhq/instar/core/state"
)

var restoredEnsemble = &core.EnsembleSpec{Name: "pg", Size: 3}

// restoring is a cluster in which the restore of the ensemble pg has begun.
type restoring struct{ *cluster }

// newRestoring has saved pg-1 first, and pg-3 last. The member behind was not ready then.
func newRestoring(t *testing.T, behind string) restoring {
	c := restoring{newCluster(t)}
	c.put(func(tx *state.Tx) {
		var transfers []core.BackupTransfer
		for i, name := range restoredEnsemble.Members() {
			spec := core.Spec{Single: true, Volumes: []core.VolumeSpec{{Name: "data"}}, Ensemble: restoredEnsemble}
			state.Revisions.Put(tx, name+"/1", core.Revision{Format: 1, Service: name, Number: 1, Spec: spec})
			state.Services.Put(tx, name, core.Service{Format: 1, Name: name, Count: 1, Revision: 1, Active: 1})
			state.Volumes.Put(tx, name+"/data", core.Volume{Format: 1, Service: name, Name: "data", Node: "n1", Number: 1})
			putMember(tx, name, false)

			transfers = append(transfers, core.BackupTransfer{BackupPart: core.BackupPart{
				Node: "n1", Service: name, Volumes: []string{"data"}, Taken: time.Unix(int64(i), 0), Behind: name == behind,
			}})
		}

		job := &core.BackupJob{Service: "pg", Backup: "b"}
		if _, err := volumes.New(c.state, nil, time.Now).RestoreFetchedMembers(tx, core.Meta{}, job, transfers); err != nil {
			t.Error(err)
		}
	})
	return c
}

func putMember(tx *state.Tx, name string, waits bool) {
	state.Instances.Put(tx, name, core.Instance{
		Format: 1, ID: name, Service: name, Revision: 1, Node: "n1", Desired: core.DesiredRun, Created: time.Now(),
		Waits: waits,
	})
}

// report writes what the node says about the restores of some members, and about their snapshots; empty: nothing. It
// cannot rename the volumes, so it copies them.
func (c restoring) report(restore, undo core.VolumeState, members ...string) {
	c.put(func(tx *state.Tx) {
		for _, name := range members {
			r, _ := state.VolumeRestores.Get(tx, name)
			for job, done := range map[string]core.VolumeState{r.Name: restore, r.Saved: undo} {
				if done != "" {
					status := core.VolumeStatus{Format: 1, Node: "n1", Service: name, Job: job, State: done}
					status.CannotRename = done == core.VolumeReady
					state.VolumeStatuses.Put(tx, core.VolumeStatusID("n1", name, job), status)
				}
			}
		}
	})
}

// stop replaces the instances of some members with prepared ones.
func (c restoring) stop(members ...string) {
	c.put(func(tx *state.Tx) {
		for _, name := range members {
			putMember(tx, name, true)
		}
	})
}

// want compares the state of each member's restore, whether its instance must stop, and whether one may start.
func (c restoring) want(want ...string) {
	c.t.Helper()
	var got []string
	for name, r := range state.VolumeRestores.All(c.state.View()) {
		words := []string{string(r.State)}
		if inst, _ := state.Instances.Get(c.state.View(), name); inst.Reason != "" {
			words = append(words, "stops")
		}
		if state.HeldByRestore(c.state.View(), name) == "" {
			words = append(words, "free")
		}
		got = append(got, strings.Join(words, " "))
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("the members are %q, want %q", got, want)
	}
}

func (c restoring) untilReplacing() {
	c.report(core.VolumeReady, core.VolumeReady, "pg-1", "pg-2")
	c.want("ready", "ready", "waiting")
	c.report(core.VolumeReady, core.VolumeReady, "pg-3")
	c.want("ready stops", "ready stops", "ready stops")

	c.stop("pg-1", "pg-2", "pg-3")
	c.report("", core.VolumeSaved, "pg-1", "pg-2")
	c.want("ready", "ready", "ready")
	c.report("", core.VolumeSaved, "pg-3")
	c.want("restoring", "restoring", "restoring")
}

func TestNewestMembersStartFirst(t *testing.T) {
	for behind, want := range map[string][]string{
		"":     {"restored", "restored free", "restored free"},
		"pg-3": {"restored free", "restored free", "restored"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newRestoring(t, behind)
			c.untilReplacing()
			c.report(core.VolumeRestored, "", "pg-2", "pg-3")
			c.want("restoring", "restored", "restored")

			c.lead()
			c.report(core.VolumeRestored, "", "pg-1")
			c.want(want...)
			<-time.After(3 * time.Minute)
			c.want("restored free", "restored free", "restored free")
		})
	}
}

func TestNoMemberStopsForARestoreThatCannotSucceed(t *testing.T) {
	for _, of := range [][2]core.VolumeState{
		{core.VolumeFailed, core.VolumeReady}, {core.VolumeReady, core.VolumeFailed},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newRestoring(t, "")
			c.report(core.VolumeReady, core.VolumeReady, "pg-1", "pg-2")
			c.report(of[0], of[1], "pg-3")
			c.want("failed free", "failed free", "failed free")
		})
	}
}

func TestMemberWithNewerDataStaysDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRestoring(t, "")
		c.untilReplacing()
		c.report(core.VolumeFailed, "", "pg-3")
		c.report(core.VolumeRestored, "", "pg-1", "pg-2")
		<-time.After(time.Hour)
		c.want("restored free", "restored free", "failed")
	})
}

func TestMembersRenameTheirDataWhenAllHaveStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRestoring(t, "")
		prepare := func(member string) {
			c.put(func(tx *state.Tx) {
				r, _ := state.VolumeRestores.Get(tx, member)
				status := core.VolumeStatus{Format: 1, Node: "n1", Service: member, Job: r.Name, State: core.VolumeReady}
				state.VolumeStatuses.Put(tx, core.VolumeStatusID("n1", member, r.Name), status)
			})
		}

		prepare("pg-1")
		prepare("pg-2")
		c.want("ready", "ready", "waiting")
		prepare("pg-3")
		c.stop("pg-1", "pg-2")
		c.want("ready", "ready", "ready stops")
		c.stop("pg-3")
		c.want("restoring", "restoring", "restoring")
	})
}
