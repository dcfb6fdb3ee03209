package volumes_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// newRenaming has the restore x, which renames the volume into the snapshot undo.
func newRenaming(t *testing.T) *cluster {
	c := newCluster(t)
	c.put(func(tx *state.Tx) {
		data := []core.VolumeCopy{{Name: "data", Number: 1}}
		for _, s := range []core.VolumeSnapshot{
			{Name: "s1", State: core.VolumeSaved}, {Name: "undo", State: core.VolumeWaiting, Renamed: true},
		} {
			s.Format, s.Service, s.Node, s.Volumes, s.Purpose = 1, "db", "n1", data, core.PurposeUndo
			state.VolumeSnapshots.Put(tx, s.ID(), s)
		}
		state.VolumeRestores.Put(tx, "db", core.VolumeRestore{
			Format: 1, Service: "db", Name: "x", Node: "n1", Snapshot: "s1", Saved: "undo", Volumes: []string{"data"},
			State: core.VolumeWaiting, Renames: true,
		})
	})
	return c
}

func (c *cluster) isReady(status core.VolumeStatus) {
	status.Format, status.Node, status.Service, status.Job, status.State = 1, "n1", "db", "x", core.VolumeReady
	c.put(func(tx *state.Tx) { state.VolumeStatuses.Put(tx, core.VolumeStatusID("n1", "db", "x"), status) })
}

func (c *cluster) stopInstance() { c.put(func(tx *state.Tx) { c.phase(tx, core.InstanceGone) }) }

func TestReplacedDataBecomesASnapshot(t *testing.T) {
	for usesUp, origin := range map[bool]string{false: "s1:saved", true: "s1:removing"} {
		synctest.Test(t, func(t *testing.T) {
			c := newRenaming(t)
			c.isReady(core.VolumeStatus{UsesUp: usesUp})
			c.is("s1:saved undo:ready x:ready")
			c.stopInstance()
			stopped := time.Now()
			c.is("s1:saved undo:saving x:restoring")

			c.says("x", core.VolumeRestored, "")
			c.is(origin + " undo:saved x:restored")
			undo, _ := state.VolumeSnapshots.Get(c.state.View(), "db/undo")
			if undo.Volumes[0].Bytes != 7 || undo.Taken.IsZero() || !undo.Taken.Before(stopped) {
				t.Errorf("the snapshot is %+v", undo)
			}
		})
	}
}

func TestDataThatCannotBeRenamedIsCopiedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRenaming(t)
		c.isReady(core.VolumeStatus{CannotRename: true})
		c.stopInstance()
		c.is("s1:saved undo:waiting x:ready")
		c.says("undo", core.VolumeReady, "")
		c.is("s1:saved undo:saving x:ready")
		c.says("undo", core.VolumeSaved, "")
		c.is("s1:saved undo:saved x:restoring")
	})
}

// I15: the node may have renamed a volume. A removal would delete it, and without a record the node lists it again.
func TestFailedRestoreRemovesNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRenaming(t)
		c.isReady(core.VolumeStatus{UsesUp: true})
		c.stopInstance()
		c.says("x", core.VolumeFailed, "input/output error")
		c.is("s1:saved x:failed")
	})
}

func TestRestoreInPlaceEndsWithItsTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		transfer := core.BackupTransfer{Format: 1, Job: "j", State: core.TransferStopping, InPlace: true}
		transfer.Node = "n1"
		c.put(func(tx *state.Tx) {
			state.BackupTransfers.Put(tx, transfer.ID(), transfer)
			state.VolumeRestores.Put(tx, "db", core.VolumeRestore{
				Format: 1, Service: "db", Name: "x", Node: "n1", Volumes: []string{"data"}, State: core.VolumeReady,
				InPlace: transfer.ID(),
			})
		})
		c.is("x:ready")
		c.stopInstance()
		c.is("x:restoring")
		c.put(func(tx *state.Tx) { state.BackupTransfers.Delete(tx, transfer.ID()) })
		c.is("x:failed")
	})
}
