package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const frequent = "copies = 2\ncopy_every = \"2s\"\n"

// Volumes have copies on other nodes, from which an operator starts the service.
func TestVolumeCopies(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){
		"ext4":      func(r *replicated) { failsOverByHand(r, "ext4", "rsync") },
		"btrfs":     func(r *replicated) { failsOverByHand(r, "btrfs", "btrfs") },
		"behind":    isNeverSilent,
		"lost disk": outlivesItsDisk,
	})
}

func failsOverByHand(r *replicated, system, method string) {
	r.mountEverywhere(system)
	r.deploy("")
	r.says("has no volume with copies", "volume", "failover", "db", "-yes")
	c := r.startClerks()
	r.deploy(frequent)
	failOn(r.t, os.Remove(filepath.Join(r.dir, "ledger"))) // only nodes have the artifact now
	home, holder := r.awaitCopies()
	r.at = holder
	r.says("old   by "+method, "status")
	r.says(r.Names[holder]+" (", "volume", "list")
	r.says("a move loses nothing", "volume", "failover", "db", "-yes")
	r.must("volume", "snapshot", "db")
	waittest.Until(r.t, "the log rests during a round", func() bool {
		before := r.must("audit", "list", "-o", "json")
		r.awaitCopies()
		return r.must("audit", "list", "-o", "json") == before
	})

	r.vanish(home)
	r.says("instar volume failover db", "status")
	r.says("must be off", "volume", "failover", "db", "-plan")
	plan, err := r.Nodes[r.at].API.PlanVolumeFailover(r.ctx, "db", "")
	failOn(r.t, err)
	r.t.Log(r.must("status"), r.must("volume", "failover", "db", "-yes"))
	move := r.awaitMoveFrom(home)
	lost := c.judge(plan.Failover.Taken)
	if len(lost) > 0 && lost[len(lost)-1].sent.Sub(lost[0].answered) > plan.Failover.Loss.Std() {
		r.t.Errorf("the writes from %+v to %+v are lost, and the plan said %s", lost[0], lost[len(lost)-1], plan.LossText())
	}

	// The volume moves once more before the former node returns. That still keeps its data, and becomes a copy.
	_, third := r.awaitCopies()
	c = r.startClerks()
	r.must("node", "drain", r.Names[holder], "-wait")
	c.judge(time.Now())
	failOn(r.t, r.Nodes[home].StartAgain(r.ctx))
	snapshot := r.awaitAbandoned(home, move, lost)
	now, copied := r.awaitCopies()
	if now != third || copied != home {
		r.t.Errorf("the volume is on %s, and its copy on %s", r.Names[now], r.Names[copied])
	}
	r.awaitNoData(holder)
	r.must("volume", "restore", "db", snapshot, "-yes")
	r.awaitCopies()
	r.says("old   by "+method, "status")
	r.t.Log(r.must("volume", "show", "db/data"), r.must("volume", "snapshot", "list", "db"))
	if list := r.must("volume", "snapshot", "list", "db"); strings.Contains(list, "set aside:") {
		r.t.Errorf("ordinary moves and restores have left data behind:\n%s", list)
	}
	r.must("service", "delete", "db", "-yes", "-wait")
	r.must("volume", "remove", "db/data", "-yes")
	r.awaitNoData(home)
	r.awaitNoData(third)
}

func (r *replicated) awaitNoData(i int) {
	r.t.Helper()
	waittest.Until(r.t, r.Names[i]+" deletes its data", func() bool {
		left, _ := filepath.Glob(r.volumes(i, "db/data/*")) // the pattern is valid
		return len(left) == 0
	})
}

// isNeverSilent lets a copy fall behind, and then takes its node away.
func isNeverSilent(r *replicated) {
	r.mountEverywhere("ext4")
	r.must("policy", "apply", "-yes", r.file(`policy "copied" {
  level   = "deny"
  require = "service.copies_behind == 0 && service.volumes.all(v, v.copies >= 2)"
  message = "data needs a current copy"
}`))
	r.deploy(frequent + `max_loss = "6s"`)
	home, holder := r.awaitCopies()
	r.at = home
	hasMetric := func(i int, line string) {
		metrics, err := r.Nodes[i].API.Metrics(r.ctx)
		if err != nil || !strings.Contains(string(metrics), line) {
			r.t.Errorf("%s does not export %s: %v", r.Names[i], line, err)
		}
	}
	hasMetric(holder, `instar_volume_copy_age_seconds{service="db"} `)

	full, third := holder, 3-home-holder
	for _, i := range []int{third, full} {
		execute(r.t, "fallocate", "-l", "440M", r.volumes(i, "ballast"))
	}
	r.says("is behind", "status")
	r.says("no room for a copy", "volume", "show", "db/data")
	r.says("data needs a current copy", "policy", "violations")
	leader, err := r.Leader(r.ctx)
	failOn(r.t, err)
	hasMetric(leader, `instar_volume_copies_current{service="db"} 1`)

	// The copy moves to the disk that has room.
	failOn(r.t, os.Remove(r.volumes(third, "ballast")))
	_, holder = r.awaitCopies()
	r.awaitNoData(full)
	failOn(r.t, os.Remove(r.volumes(full, "ballast")))

	failOn(r.t, r.hosts.Isolate(r.ctx, holder+1))
	r.says("is unreachable", "volume", "show", "db/data")
	_, next := r.awaitCopies()
	failOn(r.t, r.hosts.Heal(r.ctx))
	r.awaitNoData(holder)
	r.must("node", "drain", r.Names[next], "-wait")
	r.awaitVolume("the copy leaves the drained node", func(v *core.VolumeView) bool {
		return len(v.Copies) == 1 && v.Copies[0].Node == r.Names[holder]
	})
}

// outlivesItsDisk loses the data on a node that still answers. Then it loses a node that an operator wrongly declares
// as off.
func outlivesItsDisk(r *replicated) {
	r.deploy("copies = 3\ncopy_every = \"2s\"\nmax_loss = \"6s\"")
	c := r.startClerks()
	home, _ := r.awaitCopies()
	failOn(r.t, os.Rename(r.volumes(home, "db/data/1"), r.volumes(home, "lost")))
	r.says("its data is missing", "status")
	r.says("loses up to", "volume", "failover", "db", "-plan")
	r.must("volume", "failover", "db", "-yes")
	c.judge(r.awaitMoveFrom(home).Failover.Taken)

	home, r.at = r.awaitCopies()
	failOn(r.t, r.hosts.Isolate(r.ctx, home+1))
	r.says("must be off", "volume", "failover", "db", "-plan")
	r.must("volume", "failover", "db", "-to", r.Names[r.at], "-yes")
	failOn(r.t, r.hosts.Heal(r.ctx))
	r.awaitAbandoned(home, r.awaitMoveFrom(home), nil)
}
