package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/soak"
)

// declareMigrating returns the command that applies db, which runs a script before it serves.
func (c *cluster) declareMigrating(script, route, rollout string) []string {
	file := filepath.Join(c.dir, "db.hcl")
	failOn(c.T, os.WriteFile(file, fmt.Appendf(nil, `service "db" {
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
}`, script, c.listen, route, rollout), 0o600))
	return []string{"apply", "-yes", file}
}

const patientStart = `start_deadline = "5m"`

// wantTexts runs a command, which must have an exit code and print all texts.
func (c *cluster) wantTexts(args []string, code int, texts ...string) {
	c.Helper()
	got, out := c.instar(args...)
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
	c := newCluster(t)
	c.must(c.declareMigrating("test ! -e data/half", "", patientStart)...)
	c.must("checkpoint", "create", "first")

	c.must(append(c.declareMigrating("touch data/half && false", "", patientStart), "-detach")...)
	c.await("the rollback", func() bool {
		view, err := c.node.API.Rollout(t.Context(), "db/2")
		return err == nil && view.Rollout.Phase == core.RolloutRollingBack
	})
	const hint = "`instar volume restore db r2`"
	c.wantTexts(strings.Fields("status"), 0, hint)
	c.must("volume", "restore", "db", "r2", "-yes")
	c.wantTexts(strings.Fields("rollout watch db/2"), 1, hint, "revision 1 serves")

	slow := c.declareMigrating("sleep 3", `allow = ["127.0.0.0/8"]`, patientStart)
	c.must(slow...)
	effects := []string{"route db loses its limit", "as revision 3 has left it", "instar volume restore db r3"}
	c.wantTexts(strings.Fields("checkpoint restore first -plan"), 0, append(effects, "keeps its current data")...)
	c.wantTexts(strings.Fields("rollback db"), 0, effects...)

	c.must(slow...)
	if out := c.must("rollback", "db", "-restore-data"); strings.Contains(out, effects[1]) {
		t.Errorf("a warning about data that is restored:\n%s", out)
	}
	c.wantTexts(strings.Fields("service delete db -yes"), 0, "volume db/data stays on node")
}

// A session says that it lacks a volume. With -volumes it has that of a stopped service, and is its only writer (I11).
func TestASessionWithVolumes(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	c.must(c.declareMigrating("flock -n data/log true && echo start >>data/log", "", "")...)
	c.wantTexts(strings.Fields("run db -- true"), 0, "volume db/data is not mounted", "instar run -volumes db")
	c.wantTexts(strings.Fields("run -volumes db -- true"), 1, "instar service scale db 0 -wait")

	// What a session leaves in the background must end with it, or it would keep the lock.
	c.must("service", "scale", "db", "0", "-wait")
	script := "exec 9>>data/log; flock 9; trap '' HUP; setsid sleep 600 <&- >&- 2>&- & echo repair >&9; cat data/log"
	c.wantTexts([]string{"run", "db", "-volumes", "--", "sh", "-c", script}, 0, "start\nrepair")
	c.must("run", "-volumes", "db", "--", "flock", "-n", "data/log", "true")

	run, err := c.node.API.OpenSessionWithVolumes(t.Context(), client.Write{}, "db", []string{"sleep", "3600"})
	failOn(t, err)
	cancel := "task cancel db @session " + run.Run
	c.wantTexts(strings.Fields("run -volumes db -- true"), 1, cancel)
	c.wantTexts(strings.Fields("volume snapshot db"), 1, cancel)
	c.must("service", "scale", "db", "1")
	c.await("the instance waits", func() bool { return strings.Contains(c.must("service", "show", "db"), cancel) })
	c.must(strings.Fields(cancel)...)
	c.must("wait", "db")

	view, err := c.node.API.Volume(t.Context(), "db", "data")
	failOn(t, err)
	if log, err := os.ReadFile(filepath.Join(view.Directory, "log")); string(log) != "start\nrepair\nstart\n" {
		t.Errorf("the volume has %q, %v", log, err)
	}
	c.wantTexts(strings.Fields("volume show db/data"), 0, view.Directory)
}

func TestNodesThatLeaveWithData(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){"a stopped volume": drainStoppedVolume, "a copy": drainCopy})
}

func drainStoppedVolume(r *replicated) {
	const pinned = "constraint {\n attribute = \"node.name\"\n value = \"n1\"\n}"
	r.must("apply", "-yes", r.file(r.ledger("db", 8080, "", pinned)))
	r.must("service", "scale", "db", "0", "-wait")

	for _, command := range []string{"node drain n1 -wait", "cluster leave -drain"} {
		if out, err := r.Nodes[0].CLI(r.ctx, strings.Fields(command)...); err == nil || !strings.Contains(out, "db/data") {
			r.t.Fatalf("instar %s: %v\n%s", command, err, out)
		}
	}
	if out := r.must("node", "drain", "n1", "-interrupt", "-wait"); !strings.Contains(out, "keeps volume db/data") {
		r.t.Errorf("the drain does not name the volume:\n%s", out)
	}
	if out := r.must("cluster", "leave"); !strings.Contains(out, "volume db/data stays on the disk of n1") {
		r.t.Errorf("the node leaves without a warning:\n%s", out)
	}

	r.at = 1
	r.says("n1 is removed", "events")
	if out := r.must("events"); strings.Contains(out, "takes instances again") {
		r.t.Errorf("a removed node takes instances:\n%s", out)
	}
}

// A drain waits for the replacement of a copy, if there can be one. A node that is down delays no rollout.
func drainCopy(r *replicated) {
	r.deploy("copies = 2")
	home, holder := r.awaitCopies()
	third := r.Names[3-home-holder]
	r.at = home

	r.must("node", "drain", r.Names[holder], "-wait")
	view, err := r.Nodes[home].API.Volume(r.ctx, "db", "data")
	if err != nil || len(view.Copies) != 1 || view.Copies[0].Node != third {
		r.t.Fatalf("the copies after the drain: %+v, %v", view.Copies, err)
	}
	if out := r.must("node", "drain", third, "-wait"); !strings.Contains(out, "keeps a copy of the volumes of db") {
		r.t.Errorf("the drain does not name the copy:\n%s", out)
	}

	r.vanish(holder)
	r.says("down", "node", "list")
	patient := strings.Replace(r.ledger("db", 8080, "copies = 2", ""), `{ listen = "0.0.0.0:8080" }`,
		"{\n listen = \"0.0.0.0:8080\"\n drain = \"1h\"\n}", 1)
	r.must("apply", "-yes", r.file(patient))
	began := time.Now()
	r.must("rollback", "db", "-timeout", patience.String())
	r.t.Logf("the rollback took %s", time.Since(began))
}
