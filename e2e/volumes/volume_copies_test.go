package volumes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const frequent = "copies = 2\ncopy_every = \"2s\"\n"

// Volumes have copies on other nodes, from which an operator starts the service.
func TestVolumeCopies(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"ext4":      func(r *harness.Replicated) { failsOverByHand(r, "ext4", "rsync") },
		"btrfs":     func(r *harness.Replicated) { failsOverByHand(r, "btrfs", "btrfs") },
		"behind":    isNeverSilent,
		"lost disk": outlivesItsDisk,
	})
}

func failsOverByHand(r *harness.Replicated, system, method string) {
	mountEverywhere(r, system)
	r.Deploy("")
	r.Says("has no volume with copies", "volume", "failover", "db", "-yes")
	c := r.StartClerks()
	r.Deploy(frequent)
	harness.FailOn(r.T, os.Remove(filepath.Join(r.Dir, "ledger"))) // only nodes have the artifact now
	home, holder := r.AwaitCopies()
	r.At = holder
	r.Says("old   by "+method, "status")
	r.Says(r.Names[holder]+" (", "volume", "list")
	r.Says("a move loses nothing", "volume", "failover", "db", "-yes")
	r.Must("volume", "snapshot", "db")
	waittest.Until(r.T, "the log rests during a round", func() bool {
		before := r.Must("audit", "list", "-o", "json")
		r.AwaitCopies()
		return r.Must("audit", "list", "-o", "json") == before
	})

	r.Vanish(home)
	r.Says("instar volume failover db", "status")
	r.Says("must be off", "volume", "failover", "db", "-plan")
	plan, err := r.Nodes[r.At].API.PlanVolumeFailover(r.Ctx, "db", "")
	harness.FailOn(r.T, err)
	r.T.Log(r.Must("status"), r.Must("volume", "failover", "db", "-yes"))
	move := r.AwaitMoveFrom(home)
	lost := c.Judge(plan.Failover.Taken)
	if len(lost) > 0 && lost[len(lost)-1].Sent.Sub(lost[0].Answered) > plan.Failover.Loss.Std() {
		r.T.Errorf("the writes from %+v to %+v are lost, and the plan said %s", lost[0], lost[len(lost)-1], plan.LossText())
	}

	// The volume moves once more before the former node returns. That still keeps its data, and becomes a copy.
	_, third := r.AwaitCopies()
	c = r.StartClerks()
	r.Must("node", "drain", r.Names[holder], "-wait")
	c.Judge(time.Now())
	harness.FailOn(r.T, r.Nodes[home].StartAgain(r.Ctx))
	snapshot := awaitAbandoned(r, home, move, lost)
	awaitNoData(r, holder) // the drained node keeps its copy until another one is current
	now, copied := r.AwaitCopies()
	if now != third || copied != home {
		r.T.Errorf("the volume is on %s, and its copy on %s", r.Names[now], r.Names[copied])
	}
	r.Must("volume", "restore", "db", snapshot, "-yes")
	r.AwaitCopies()
	r.Says("old   by "+method, "status")
	r.T.Log(r.Must("volume", "show", "db/data"), r.Must("volume", "snapshot", "list", "db"))
	if list := r.Must("volume", "snapshot", "list", "db"); strings.Contains(list, "set aside:") {
		r.T.Errorf("ordinary moves and restores have left data behind:\n%s", list)
	}
	r.Must("service", "delete", "db", "-yes", "-wait")
	r.Must("volume", "remove", "db/data", "-yes")
	awaitNoData(r, home)
	awaitNoData(r, third)
}

func awaitNoData(r *harness.Replicated, i int) {
	r.T.Helper()
	waittest.Until(r.T, r.Names[i]+" deletes its data", func() bool {
		left, _ := filepath.Glob(r.Volumes(i, "db/data/*")) // the pattern is valid
		return len(left) == 0 || len(left) == 1 && filepath.Base(left[0]) == ".captures"
	})
}

// isNeverSilent lets a copy fall behind, and then takes its node away.
func isNeverSilent(r *harness.Replicated) {
	mountEverywhere(r, "ext4")
	r.Must("policy", "apply", "-yes", r.File(`policy "copied" {
  level   = "deny"
  require = "service.copies_behind == 0 && service.volumes.all(v, v.copies >= 2)"
  message = "data needs a current copy"
}`))
	r.Deploy(frequent + `max_loss = "6s"`)
	home, holder := r.AwaitCopies()
	r.At = home
	hasMetric := func(i int, line string) {
		metrics, err := r.Nodes[i].API.Metrics(r.Ctx)
		if err != nil || !strings.Contains(string(metrics), line) {
			r.T.Errorf("%s does not export %s: %v", r.Names[i], line, err)
		}
	}
	hasMetric(holder, `instar_volume_copy_age_seconds{service="db"} `)

	full, third := holder, 3-home-holder
	for _, i := range []int{third, full} {
		harness.Execute(r.T, "fallocate", "-l", "440M", r.Volumes(i, "ballast"))
	}
	r.Says("is behind", "status")
	r.Says("no room for a copy", "volume", "show", "db/data")
	r.Says("data needs a current copy", "policy", "violations")
	leader, err := r.Leader(r.Ctx)
	harness.FailOn(r.T, err)
	hasMetric(leader, `instar_volume_copies_current{service="db"} 1`)

	// The copy moves to the disk that has room.
	harness.FailOn(r.T, os.Remove(r.Volumes(third, "ballast")))
	_, holder = r.AwaitCopies()
	awaitNoData(r, full)
	harness.FailOn(r.T, os.Remove(r.Volumes(full, "ballast")))

	harness.FailOn(r.T, r.Hosts.Isolate(r.Ctx, holder+1))
	r.Says("is unreachable", "volume", "show", "db/data")
	_, next := r.AwaitCopies()
	harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
	awaitNoData(r, holder)
	r.Must("node", "drain", r.Names[next], "-wait")
	r.AwaitVolume("the copy leaves the drained node", func(v *core.VolumeView) bool {
		return len(v.Copies) == 1 && v.Copies[0].Node == r.Names[holder]
	})
}

// outlivesItsDisk loses the data on a node that still answers. Then it loses a node that an operator wrongly declares
// as off.
func outlivesItsDisk(r *harness.Replicated) {
	r.Deploy("copies = 3\ncopy_every = \"2s\"\nmax_loss = \"6s\"")
	c := r.StartClerks()
	home, _ := r.AwaitCopies()
	harness.FailOn(r.T, os.Rename(r.Volumes(home, "db/data/1"), r.Volumes(home, "lost")))
	r.Says("its data is missing", "status")
	r.Says("loses up to", "volume", "failover", "db", "-plan")
	r.Must("volume", "failover", "db", "-yes")
	c.Judge(r.AwaitMoveFrom(home).Failover.Taken)

	home, r.At = r.AwaitCopies()
	harness.FailOn(r.T, r.Hosts.Isolate(r.Ctx, home+1))
	r.Says("must be off", "volume", "failover", "db", "-plan")
	r.Must("volume", "failover", "db", "-to", r.Names[r.At], "-yes")
	harness.FailOn(r.T, r.Hosts.Heal(r.Ctx))
	awaitAbandoned(r, home, r.AwaitMoveFrom(home), nil)
}
