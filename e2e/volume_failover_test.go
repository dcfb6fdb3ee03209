package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const automatic = "copies = 2\nfailover = \"auto\"\n"

// With failover = "auto", two instances never both acknowledge a write, however the node is lost. The service has the
// writes without a gap, and the node keeps the others when it returns.
func TestVolumeFailsOverByItself(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	cut := func(r *replicated, host int, do func(other int) error) {
		failOn(r.t, errors.Join(do(host%3+1), do((host+1)%3+1)))
	}
	sideBySide(t, map[string]func(*replicated){
		"power cut": survives(func(r *replicated, host int) { r.vanish(host - 1) }),
		"isolated":  survives(func(r *replicated, host int) { failOn(r.t, r.hosts.Isolate(r.ctx, host)) }),
		"cannot send": survives(func(r *replicated, host int) {
			cut(r, host, func(other int) error { return r.hosts.Cut(r.ctx, host, other) })
		}),
		"cannot receive": survives(func(r *replicated, host int) {
			cut(r, host, func(other int) error { return r.hosts.Cut(r.ctx, other, host) })
		}),
	})
}

// survives returns a test in which a fault hits the volume's host: once the leader, and once a follower.
func survives(fault func(r *replicated, host int)) func(*replicated) {
	return func(r *replicated) {
		plan := r.deploy(automatic)
		if !strings.Contains(plan, "does not outlast the control plane") {
			r.t.Errorf("the plan does not warn:\n%s", plan)
		}
		for _, onLeader := range []bool{true, false} {
			r.placeVolume(onLeader)
			c := r.startClerks()
			home, holder := r.awaitCopies()
			r.at = holder
			began := time.Now()
			fault(r, home+1)
			move := r.awaitMoveFrom(home)
			if r.process(home) != 0 {
				r.t.Error("the old instance still runs")
			}
			lost := c.judge(move.Failover.Taken)
			r.t.Logf("on the leader: %t; serves after %s; %d writes are lost", onLeader, move.Resumed.Sub(began), len(lost))
			r.says(move.LossText(), "audit", "list", "-verb", string(core.VerbVolumeFailedOver), "-o", "json")

			failOn(r.t, r.hosts.Heal(r.ctx))
			if !r.Nodes[home].Running() {
				failOn(r.t, r.Nodes[home].StartAgain(r.ctx))
			}
			r.awaitAbandoned(home, move, lost)
		}
	}
}

// placeVolume moves the volume to the leader, or away from it.
func (r *replicated) placeVolume(onLeader bool) {
	home, to := r.awaitCopies()
	leader, err := r.Leader(r.ctx)
	failOn(r.t, err)
	if onLeader {
		to = leader
	}
	if onLeader != (home == leader) {
		r.must("volume", "move", "db", "-to", r.Names[to], "-yes")
	}
}

// An orderly stop of instard or of its machine loses nothing. After a crash, the guard ends the instance.
func TestVolumeFencing(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){
		"instard stops":       outlastsAStop,
		"machine stops":       movesAtShutdown,
		"no quorum":           endsWithoutQuorum,
		"shared volumes":      failOverTogether,
		"restore and rollout": outlastsARestore,
	})
}

func outlastsAStop(r *replicated) {
	r.deploy(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = holder
	n, process := r.Nodes[home], r.process(home)
	failOn(r.t, n.Stop(r.ctx))
	r.says("after the stop of instard", "status")
	failOn(r.t, retry.Pause(r.ctx, time.Minute)) // the test is about this time
	failOn(r.t, n.StartAgain(r.ctx))
	waittest.Until(r.t, "the node has the usual deadline again", func() bool {
		status, err := r.Nodes[r.at].API.Status(r.ctx)
		return err == nil && status.Nodes[home].Away.IsZero()
	})
	r.awaitCopies()
	c.judge(time.Now())
	if r.process(home) != process {
		r.t.Fatal("the instance was replaced")
	}

	c = r.startClerks()
	failOn(r.t, n.Kill())
	killed := time.Now()
	move := r.awaitMoveFrom(home)
	lost := c.judge(move.Failover.Taken)
	ran := lost[len(lost)-1].sent.Sub(killed)
	r.t.Logf("the instance has served for %s without instard", ran)
	if ran >= core.FenceAfter+core.FenceMargin || r.process(home) != 0 {
		r.t.Error("the guard has not ended it in time")
	}
}

func movesAtShutdown(r *replicated) {
	r.deploy(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = holder
	out := shutDown(r.t, r.Nodes[home])
	r.vanish(home)
	move := r.awaitMoveFrom(home)
	if move.Failover != nil || move.To != r.Names[holder] {
		r.t.Errorf("the service has left by %+v:\n%s", move, out)
	}
	c.judge(time.Now())
}

// endsWithoutQuorum also shows that "manual" gives I9 back.
func endsWithoutQuorum(r *replicated) {
	r.deploy(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	partAll := func() { failOn(r.t, errors.Join(r.hosts.Isolate(r.ctx, home+1), r.hosts.Isolate(r.ctx, holder+1))) }
	partAll()
	failOn(r.t, retry.Pause(r.ctx, core.FenceAfter))
	waittest.Until(r.t, "the guard ends the instance", func() bool { return r.process(home) == 0 })
	failOn(r.t, r.hosts.Heal(r.ctx))
	c.judge(time.Now())
	r.says("was not in touch with a quorum", "audit", "list", "-verb", "instance.destroy", "-o", "json")

	r.deploy("copies = 2")
	waittest.Until(r.t, "the guard is released", func() bool {
		leases, _ := os.ReadDir(filepath.Join(r.Nodes[home].DataDir(), "fences"))
		return len(leases) == 0
	})
	process := r.process(home)
	partAll()
	failOn(r.t, retry.Pause(r.ctx, core.FenceAfter+core.FenceMargin))
	if process == 0 || r.process(home) != process {
		r.t.Error(`with failover = "manual", the instance has ended without a quorum`)
	}
}

// outlastsARestore keeps the instance while a restored cluster is frozen. Then a failover meets a rollout.
func outlastsARestore(r *replicated) {
	r.deploy(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	leader, err := r.Leader(r.ctx)
	failOn(r.t, err)
	r.at = leader
	process, file := r.process(home), filepath.Join(r.dir, "cluster.snap")
	r.must("snapshot", "save", file)
	r.must("snapshot", "restore", file, "-yes")
	r.says("the cluster was restored", "status")
	failOn(r.t, retry.Pause(r.ctx, core.FenceAfter+core.FenceMargin))
	r.must("recovery", "approve", "-yes")
	r.awaitCopies()
	if r.process(home) != process {
		r.t.Fatal("the instance was replaced")
	}
	r.vanish(home)
	r.at = holder
	_, err = r.Leader(r.ctx, r.Names[home])
	failOn(r.t, err)
	r.deploy(automatic + "snapshot = true")
	c.judge(r.awaitMoveFrom(home).Failover.Taken)
}

// failOverTogether has a second service that runs already when the owner of its volume declares the failover.
func failOverTogether(r *replicated) {
	apply := func(volume string) {
		owner := r.ledger("db", 8080, "shared = true\n"+volume, `instances = "single"`)
		r.must("apply", "-yes", r.file(owner+r.ledger("worker", 8081, `from = "db"`, "")))
	}
	apply("")
	apply(automatic)
	c := r.startClerks()
	home, holder := r.awaitCopies()
	r.at = holder
	waittest.Until(r.t, "all have guards", func() bool { return !strings.Contains(r.must("status"), "no guard") })
	failOn(r.t, r.hosts.Isolate(r.ctx, home+1))
	move := r.awaitMoveFrom(home)
	running, err := r.hosts.ProcessesOf(r.ctx, holder+1, "ledger")
	if err != nil || len(running) != 2 || r.process(home) != 0 {
		r.t.Errorf("%v run on the copy's node, and %d on the former one: %v", running, r.process(home), err)
	}
	c.judge(move.Failover.Taken)
}
