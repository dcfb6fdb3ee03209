package agent_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/volumes"
	"github.com/instarhq/instar/core/state"
)

// The driver reports no control group. By default the leader may replace the instance; a declared freeze fails.
func TestInstanceThatCannotBeFrozen(t *testing.T) {
	for by, want := range map[core.SnapshotWay]core.VolumeState{
		"": core.VolumeReady, core.SnapshotByFreeze: core.VolumeFailed,
	} {
		synctest.Test(t, func(t *testing.T) {
			n := makeNode(t)
			n.bubble, n.volumes = true, volumes.Config{Dir: t.TempDir(), Unpacker: unpacking("")}
			n.start()
			inst := instance("web-a")
			rev := revision(func(s *core.Spec) { s.Volumes = []core.VolumeSpec{{Name: "data", Path: "data", SnapshotBy: by}} })
			n.update(func(tx *state.Tx) {
				vol := core.Volume{Format: core.Format, Service: inst.Service, Name: "data", Node: inst.Node, Number: 1}
				state.Volumes.Put(tx, vol.ID(), vol)
			})
			n.deploy(rev, inst.ID)
			n.after(time.Minute)
			n.update(func(tx *state.Tx) {
				s := core.VolumeSnapshot{
					Format: core.Format, Service: inst.Service, Name: "s1", Node: inst.Node, Revision: 1, Live: true, Frozen: true,
					State: core.VolumeWaiting, Volumes: []core.VolumeCopy{{Name: "data", Number: 1}},
				}
				state.VolumeSnapshots.Put(tx, s.ID(), s)
			})
			n.after(time.Minute)
			status, _ := state.VolumeStatuses.Get(n.state.View(), core.VolumeStatusID(inst.Node, inst.Service, "s1"))
			if status.State != want || !strings.Contains(status.NotFrozen+status.Failure, "reports no control group") {
				t.Errorf("snapshot_by = %q: the node reports %+v", by, status)
			}
		})
	}
}
