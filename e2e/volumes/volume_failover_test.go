package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// With failover = "auto", two instances never both acknowledge a write, however the node is lost. The service has the
// writes without a gap, and the node keeps the others when it returns.
func TestVolumeFailsOverByItself(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	cut := func(r *harness.Replicated, host int, do func(other int) error) {
		harness.FailOn(r.T, errors.Join(do(host%3+1), do((host+1)%3+1)))
	}
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"power cut": survives(func(r *harness.Replicated, host int) { r.Vanish(host - 1) }),
		"isolated":  survives(func(r *harness.Replicated, host int) { harness.FailOn(r.T, r.Hosts.Isolate(r.Ctx, host)) }),
		"cannot send": survives(func(r *harness.Replicated, host int) {
			cut(r, host, func(other int) error { return r.Hosts.Cut(r.Ctx, host, other) })
		}),
		"cannot receive": survives(func(r *harness.Replicated, host int) {
			cut(r, host, func(other int) error { return r.Hosts.Cut(r.Ctx, other, host) })
		}),
	})
}

// survives returns a test in which a fault hits the volume's host: once the leader, and once a follower.
func survives(fault func(r *harness.Replicated, host int)) func(*harness.Replicated) {
	return func(r *harness.Replicated) {
		plan := r.Deploy(harness.AutomaticFailover)
		if !strings.Contains(plan, "does not outlast the control plane") {
			r.T.Errorf("the plan does not warn:\n%s", plan)
		}
		for _, onLeader := range []bool{true, false} {
			placeVolume(r, onLeader)
			c := r.StartClerks()
			home, holder := r.AwaitCopies()
			r.At = holder
			began := time.Now()
			fault(r, home+1)
			move := r.AwaitMoveFrom(home)
			if r.Process(home) != 0 {
				r.T.Error("the old instance still runs")
			}
			lost := c.Judge(move.Failover.Taken)
			r.T.Logf("on the leader: %t; serves after %s; %d writes are lost", onLeader, move.Resumed.Sub(began), len(lost))
			r.Says(move.LossText(), "audit", "list", "-verb", string(core.VerbVolumeFailedOver), "-o", "json")

			harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
			if !r.Nodes[home].Running() {
				harness.FailOn(r.T, r.Nodes[home].StartAgain(r.Ctx))
			}
			awaitAbandoned(r, home, move, lost)
		}
	}
}

// placeVolume moves the volume to the leader, or away from it.
func placeVolume(r *harness.Replicated, onLeader bool) {
	home, to := r.AwaitCopies()
	leader, err := r.Leader(r.Ctx)
	harness.FailOn(r.T, err)
	if onLeader {
		to = leader
	}
	if onLeader != (home == leader) {
		r.Must("volume", "move", "db", "-to", r.Names[to], "-yes")
	}
}

// An orderly stop of instard or of its machine loses nothing. After a crash, the guard ends the instance.
func TestVolumeFencing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"instard stops":       outlastsAStop,
		"machine stops":       movesAtShutdown,
		"no quorum":           endsWithoutQuorum,
		"shared volumes":      failOverTogether,
		"restore and rollout": outlastsARestore,
	})
}

func outlastsAStop(r *harness.Replicated) {
	r.Deploy(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = holder
	n, process := r.Nodes[home], r.Process(home)
	harness.FailOn(r.T, n.Stop(r.Ctx))
	r.Says("after the stop of instard", "status")
	harness.FailOn(r.T, retry.Pause(r.Ctx, time.Minute)) // the test is about this time
	harness.FailOn(r.T, n.StartAgain(r.Ctx))
	waittest.Until(r.T, "the node has the usual deadline again", func() bool {
		status, err := r.Nodes[r.At].API.Status(r.Ctx)
		return err == nil && status.Nodes[home].Away.IsZero()
	})
	r.AwaitCopies()
	c.Judge(time.Now())
	if r.Process(home) != process {
		r.T.Fatal("the instance was replaced")
	}

	c = r.StartClerks()
	harness.FailOn(r.T, n.Kill())
	killed := time.Now()
	move := r.AwaitMoveFrom(home)
	lost := c.Judge(move.Failover.Taken)
	ran := lost[len(lost)-1].Sent.Sub(killed)
	r.T.Logf("the instance has served for %s without instard", ran)
	if ran >= core.FenceAfter+core.FenceMargin || r.Process(home) != 0 {
		r.T.Error("the guard has not ended it in time")
	}
}

func movesAtShutdown(r *harness.Replicated) {
	r.Deploy(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = holder
	out := harness.ShutDown(r.T, r.Nodes[home])
	r.Vanish(home)
	move := r.AwaitMoveFrom(home)
	if move.Failover != nil || move.To != r.Names[holder] {
		r.T.Errorf("the service has left by %+v:\n%s", move, out)
	}
	c.Judge(time.Now())

	// There was no time to compare (I17).
	harness.FailOn(r.T, r.Nodes[home].StartAgain(r.Ctx))
	r.Says("the move has not compared it", "volume", "snapshot", "list", "db")
}

// endsWithoutQuorum also shows that "manual" gives I9 back.
func endsWithoutQuorum(r *harness.Replicated) {
	r.Deploy(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	partAll := func() {
		harness.FailOn(r.T, errors.Join(r.Hosts.Isolate(r.Ctx, home+1), r.Hosts.Isolate(r.Ctx, holder+1)))
	}
	partAll()
	harness.FailOn(r.T, retry.Pause(r.Ctx, core.FenceAfter))
	waittest.Until(r.T, "the guard ends the instance", func() bool { return r.Process(home) == 0 })
	harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
	c.Judge(time.Now())
	r.Says("was not in touch with a quorum", "audit", "list", "-verb", "instance.destroy", "-o", "json")

	r.Deploy("copies = 2")
	waittest.Until(r.T, "the guard is released", func() bool {
		leases, _ := os.ReadDir(filepath.Join(r.Nodes[home].DataDir(), "fences"))
		return len(leases) == 0
	})
	process := r.Process(home)
	partAll()
	harness.FailOn(r.T, retry.Pause(r.Ctx, core.FenceAfter+core.FenceMargin))
	if process == 0 || r.Process(home) != process {
		r.T.Error(`with failover = "manual", the instance has ended without a quorum`)
	}
}

// outlastsARestore keeps the instance while a restored cluster is frozen. Then a failover meets a rollout.
func outlastsARestore(r *harness.Replicated) {
	r.Deploy(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	leader, err := r.Leader(r.Ctx)
	harness.FailOn(r.T, err)
	r.At = leader
	process, file := r.Process(home), filepath.Join(r.Dir, "cluster.snap")
	r.Must("snapshot", "save", file)
	r.Must("snapshot", "restore", file, "-yes")
	r.Says("the cluster was restored", "status")
	harness.FailOn(r.T, retry.Pause(r.Ctx, core.FenceAfter+core.FenceMargin))
	r.Must("recovery", "approve", "-yes")
	r.AwaitCopies()
	if r.Process(home) != process {
		r.T.Fatal("the instance was replaced")
	}
	r.Vanish(home)
	r.At = holder
	_, err = r.Leader(r.Ctx, r.Names[home])
	harness.FailOn(r.T, err)
	r.Deploy(harness.AutomaticFailover + "snapshot = true")
	c.Judge(r.AwaitMoveFrom(home).Failover.Taken)
}

// failOverTogether has a second service that runs already when the owner of its volume declares the failover.
func failOverTogether(r *harness.Replicated) {
	apply := func(volume string) {
		owner := r.Ledger("db", 8080, "shared = true\n"+volume, `instances = "single"`)
		r.Must("apply", "-yes", r.File(owner+r.Ledger("worker", 8081, `from = "db"`, "")))
	}
	apply("")
	apply(harness.AutomaticFailover)
	c := r.StartClerks()
	home, holder := r.AwaitCopies()
	r.At = holder
	waittest.Until(r.T, "all have guards", func() bool { return !strings.Contains(r.Must("status"), "no guard") })
	harness.FailOn(r.T, r.Hosts.Isolate(r.Ctx, home+1))
	move := r.AwaitMoveFrom(home)
	running, err := r.Hosts.ProcessesOf(r.Ctx, holder+1, "ledger")
	if err != nil || len(running) != 2 || r.Process(home) != 0 {
		r.T.Errorf("%v run on the copy's node, and %d on the former one: %v", running, r.Process(home), err)
	}
	c.Judge(move.Failover.Taken)
}
