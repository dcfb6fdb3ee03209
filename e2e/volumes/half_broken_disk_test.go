package volumes

import (
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// mountVolumeDisks gives each node a disk for its volumes. Its store stays on the disk of the test.
func mountVolumeDisks(r *harness.Replicated) (disks []harness.Disk) {
	for i := range r.Nodes {
		disks = append(disks, harness.MountDisk(r.T, r.Volumes(i, "")))
	}
	return disks
}

// A volume leaves a disk that hangs or is read-only. The old process acknowledges nothing afterwards.
func TestVolumeLeavesABadDisk(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"it hangs":              leavesByItself("hangs", harness.Disk.Freeze),
		"it is read-only":       leavesByItself("is read-only", harness.Disk.Abort),
		"without a guard":       leavesForAnOperator,
		"it recovers, or fills": staysOnADiskThatWorks,
	})
}

func leavesByItself(cause string, fault func(harness.Disk)) func(*harness.Replicated) {
	return func(r *harness.Replicated) {
		disks := mountVolumeDisks(r)
		s := newTroubled(r)
		r.At = s.holder
		began := time.Now()
		fault(disks[s.home])
		awaitCause(r, core.ProblemDiskFails, "on "+r.Names[s.home]+" "+cause)

		move := r.AwaitMoveFrom(s.home)
		r.T.Logf("it serves again after %s; lost: %s", move.Resumed.Sub(began), move.LossText())
		s.AwaitReceipt()
		if _, holder := r.AwaitCopies(); holder == s.home {
			r.T.Error("the new copy is on the bad disk")
		}
		r.Says("they are on the disk of "+r.Names[s.home], "status")
		judgeAfterThaw(s, disks[s.home], move)
	}
}

// judgeAfterThaw lets the old process leave the kernel, and judges the writes when it has ended.
func judgeAfterThaw(s *troubled, disk harness.Disk, move *core.VolumeMove) {
	disk.Thaw()
	waittest.Until(s.T, "the old process has ended", func() bool { return s.Process(s.home) == 0 })
	s.Judge(move.Failover.Taken)
}

func leavesForAnOperator(r *harness.Replicated) {
	disks := mountVolumeDisks(r)
	r.Deploy("copies = 2")
	s := &troubled{Clerks: r.StartClerks()}
	s.home, s.holder = r.AwaitCopies()
	r.At = s.holder
	disks[s.home].Freeze()
	awaitCause(r, core.ProblemDiskFails, "hangs")
	r.Says("instar volume failover db", "status")

	r.Must("volume", "failover", "db", "-yes")
	move := r.AwaitMoveFrom(s.home)
	s.AwaitReceipt()
	disks[s.home].Thaw()
	awaitAbandoned(r, s.home, move, s.Judge(move.Failover.Taken))
}

func staysOnADiskThatWorks(r *harness.Replicated) {
	disks := mountVolumeDisks(r)
	s := newTroubled(r)
	r.At = s.holder
	disks[s.home].Freeze()
	awaitCause(r, core.ProblemDiskFails, "hangs")
	disks[s.home].Thaw()
	r.AwaitVolume("the failover is withdrawn", func(v *core.VolumeView) bool {
		return v.Move != nil && v.Move.Failover != nil && v.Move.State == core.VolumeFailed
	})
	s.requireUntouched()

	shell(r.T, r.Volumes(s.home, ""), "! cat /dev/zero > ballast")
	harness.FailOn(r.T, retry.Pause(r.Ctx, core.DiskPatience+15*time.Second))
	if problems := r.Must("status", "-o", "json"); strings.Contains(problems, `"bad_disks"`) {
		r.T.Errorf("a full disk counts as bad:\n%s", r.Must("status"))
	}
}

// If the disk has the store, too, it takes instard with it.
func TestVolumeLeavesAMachineWhoseOnlyDiskHangs(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	leaves := func(onLeader bool) func(*harness.Replicated) {
		return func(r *harness.Replicated) {
			r.Deploy(harness.AutomaticFailover)
			placeVolume(r, onLeader)
			s := &troubled{Clerks: r.StartClerks()}
			s.home, s.holder = r.AwaitCopies()
			r.At = s.holder
			disk, began := harness.DataDisk(r.T, r.Nodes[s.home]), time.Now()
			disk.Freeze()

			move := r.AwaitMoveFrom(s.home)
			r.T.Logf("it serves again after %s; lost: %s", move.Resumed.Sub(began), move.LossText())
			s.AwaitReceipt()
			judgeAfterThaw(s, disk, move)
			restartAfterDiskFault(r, s.home)
		}
	}
	harness.SideBySide(t, map[string]func(*harness.Replicated){"leader": leaves(true), "follower": leaves(false)},
		harness.MountDataDirs)
}
