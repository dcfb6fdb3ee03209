package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// declareMigrating returns the command that applies db, which runs a script before it serves.
func declareMigrating(c *harness.Cluster, script, route, rollout string) []string {
	file := filepath.Join(c.Dir, "db.hcl")
	harness.FailOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
  compute "process" { command = ["sh", "-c", "%s && touch ready && exec sleep 3600"] }
  port "http" {}
  health "command" {
    command  = ["test", "-e", "ready"]
    interval = "500ms"
  }
  volume "data" {
    path     = "data"
    snapshot = true
  }
  route "db" {
    listen = %q
    %s
  }
  rollout {
    bake = "0s"
    hold = "1s"
    %s
  }
}`, script, c.Listen, route, rollout), 0o600))
	return []string{"apply", "-yes", file}
}

const patientStart = `start_deadline = "5m"`

// wantTexts runs a command, which must have an exit code and print all texts.
func wantTexts(c *harness.Cluster, args []string, code int, texts ...string) {
	c.Helper()
	got, out := c.Instar(args...)
	c.Logf("instar %s\n%s", strings.Join(args, " "), out)
	for _, text := range texts {
		if got != code || !strings.Contains(out, text) {
			c.Fatalf("exit code %d, want %d and %q", got, code, text)
		}
	}
}

// A migration fails half-way, and the old version refuses that data. The hint of the rollout helps. The next migration
// takes longer than hold. Each way back from it says what happens to the data and to the guard of the route.
func TestAMigrationAtTheStart(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must(declareMigrating(c, "test ! -e data/half", "", patientStart)...)
	c.Must("checkpoint", "create", "first")

	c.Must(append(declareMigrating(c, "touch data/half && false", "", patientStart), "-detach")...)
	c.Await("the rollback", func() bool {
		view, err := c.Node.API.Rollout(t.Context(), "db/2")
		return err == nil && view.Rollout.Phase == core.RolloutRollingBack
	})
	const hint = "`instar volume restore db r2`"
	wantTexts(c, strings.Fields("status"), 0, hint)
	c.Must("volume", "restore", "db", "r2", "-yes")
	wantTexts(c, strings.Fields("rollout watch db/2"), 1, hint, "revision 1 serves")

	slow := declareMigrating(c, "sleep 3", `allow = ["127.0.0.0/8"]`, patientStart)
	c.Must(slow...)
	effects := []string{"route db loses its limit", "as revision 3 has left it", "instar volume restore db r3"}
	wantTexts(c, strings.Fields("checkpoint restore first -plan"), 0, append(effects, "keeps its current data")...)
	wantTexts(c, strings.Fields("rollback db"), 0, effects...)

	c.Must(slow...)
	if out := c.Must("rollback", "db", "-restore-data"); strings.Contains(out, effects[1]) {
		t.Errorf("a warning about data that is restored:\n%s", out)
	}
	wantTexts(c, strings.Fields("service delete db -yes"), 0, "volume db/data stays on node")
}

// A session says that it lacks a volume. With -volumes it has that of a stopped service, and is its only writer (I11).
func TestASessionWithVolumes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	c.Must(declareMigrating(c, "flock -n data/log true && echo start >>data/log", "", "")...)
	wantTexts(c, strings.Fields("run db -- true"), 0, "volume db/data is not mounted", "instar run -volumes db")
	wantTexts(c, strings.Fields("run db -- env PGPASSWORD=s3cret true"), 0, "seems to have a password")
	wantTexts(c, strings.Fields("run -volumes db -- true"), 1, "instar service scale db 0 -wait")

	// What a session leaves in the background must end with it, or it would keep the lock.
	c.Must("service", "scale", "db", "0", "-wait")
	script := "exec 9>>data/log; flock 9; trap '' HUP; setsid sleep 600 <&- >&- 2>&- & echo repair >&9; cat data/log"
	wantTexts(c, []string{"run", "db", "-volumes", "--", "sh", "-c", script}, 0, "start\nrepair")
	c.Must("run", "-volumes", "db", "--", "flock", "-n", "data/log", "true")

	run, err := c.Node.API.OpenSessionWithVolumes(t.Context(), client.Write{}, "db", []string{"sleep", "3600"})
	harness.FailOn(t, err)
	cancel := "task cancel db @session " + run.Run
	wantTexts(c, strings.Fields("run -volumes db -- true"), 1, cancel)
	wantTexts(c, strings.Fields("volume snapshot db"), 1, cancel)
	c.Must("service", "scale", "db", "1")
	c.Await("the instance waits", func() bool { return strings.Contains(c.Must("service", "show", "db"), cancel) })
	c.Must(strings.Fields(cancel)...)
	c.Must("wait", "db")

	view, err := c.Node.API.Volume(t.Context(), "db", "data")
	harness.FailOn(t, err)
	if log, err := os.ReadFile(filepath.Join(view.Directory, "log")); string(log) != "start\nrepair\nstart\n" {
		t.Errorf("the volume has %q, %v", log, err)
	}
	wantTexts(c, strings.Fields("volume show db/data"), 0, view.Directory)
}

func TestNodesThatLeaveWithData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t,
		map[string]func(*harness.Replicated){"a stopped volume": drainStoppedVolume, "a copy": drainCopy})
}

func drainStoppedVolume(r *harness.Replicated) {
	const pinned = "constraint {\n attribute = \"node.name\"\n value = \"n1\"\n}"
	r.Must("apply", "-yes", r.File(r.Ledger("db", 8080, "", pinned)))
	r.Must("service", "scale", "db", "0", "-wait")

	for _, command := range []string{"node drain n1 -wait", "cluster leave -drain"} {
		if out, err := r.Nodes[0].CLI(r.Ctx, strings.Fields(command)...); err == nil || !strings.Contains(out, "db/data") {
			r.T.Fatalf("instar %s: %v\n%s", command, err, out)
		}
	}
	if out := r.Must("node", "drain", "n1", "-interrupt", "-wait"); !strings.Contains(out, "keeps volume db/data") {
		r.T.Errorf("the drain does not name the volume:\n%s", out)
	}
	if out := r.Must("cluster", "leave"); !strings.Contains(out, "volume db/data stays on the disk of n1") {
		r.T.Errorf("the node leaves without a warning:\n%s", out)
	}

	r.At = 1
	r.Says("n1 is removed", "events")
	if out := r.Must("events"); strings.Contains(out, "takes instances again") {
		r.T.Errorf("a removed node takes instances:\n%s", out)
	}
}

// A drain waits for the replacement of a copy, if there can be one. A node that is down delays no rollout.
func drainCopy(r *harness.Replicated) {
	r.Deploy("copies = 2")
	home, holder := r.AwaitCopies()
	third := r.Names[3-home-holder]
	r.At = home

	r.Must("node", "drain", r.Names[holder], "-wait")
	view, err := r.Nodes[home].API.Volume(r.Ctx, "db", "data")
	if err != nil || len(view.Copies) != 1 || view.Copies[0].Node != third {
		r.T.Fatalf("the copies after the drain: %+v, %v", view.Copies, err)
	}
	if out := r.Must("node", "drain", third, "-wait"); !strings.Contains(out, "keeps a copy of the volumes of db") {
		r.T.Errorf("the drain does not name the copy:\n%s", out)
	}

	r.Vanish(holder)
	r.Says("down", "node", "list")
	patient := strings.Replace(r.Ledger("db", 8080, "copies = 2", ""), `{ listen = "0.0.0.0:8080" }`,
		"{\n listen = \"0.0.0.0:8080\"\n drain = \"1h\"\n}", 1)
	r.Must("apply", "-yes", r.File(patient))
	began := time.Now()
	r.Must("rollback", "db", "-timeout", harness.Patience.String())
	r.T.Logf("the rollback took %s", time.Since(began))
}
