package volumes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestTurnsOfReleases(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newTurns(t)
	c.fails("needs 4 machines, and 3 nodes can run it", "plan", c.File(c.text("1", "size = 3", "size = 4")))
	c.apply("1")
	c.judge(0)
	c.wantOnHosts(1, 1, 1)

	c.step("odd inputs", func(t *testing.T) {
		plain := func(name, more string) string {
			return c.File(fmt.Sprintf("service %q {\n%s\n%s\n}", name, c.runs, more))
		}
		c.fails("its size cannot change", "plan", c.File(c.text("1", "size = 3", "size = 2")))
		c.fails("cannot change without db-1", "plan", plain("db-2", ""))
		c.fails("is taken by the ensemble", "plan", plain("db", ""))
		c.fails("one for each member", "plan", plain("app", "env = { DB = service.db.address }"))
		c.fails("members take turns", "plan", c.File(`environment "all" { services = ["db"] }`))
		c.Says("new, revision 1", "plan", plain("app", "names = { sql = \"db\" }\ndepends_on = [\"db\"]"))
		if out := c.Must("plan", c.File(c.Must("export", "db"))); !strings.Contains(strings.ToLower(out), "no change") {
			t.Errorf("the plan of the export:\n%s", out)
		}
	})
	c.step("a release", func(*testing.T) {
		c.Says("in its turn, while the other members of db are ready", "plan", c.File(c.text("2")))
		c.apply("2")
		c.judgeRound()
	})
	c.step("a rollback", func(*testing.T) {
		c.Must("rollback", "db")
		c.judgeRound()
	})
	c.step("a restart", func(*testing.T) {
		c.Must("service", "restart", "db")
		c.await("ready", 3)
		c.judgeRound()
	})
	c.step("a killed leader", func(t *testing.T) {
		c.setPassword("first")
		c.Must("apply", "-yes", "-detach", c.File(c.text("3", "env = {", "env = { PASSWORD = secret.password,")))
		for stops := 1; stops <= 2; stops++ {
			c.await("stop", stops)
			leader, err := c.Leader(c.Ctx)
			harness.FailOn(t, err)
			harness.FailOn(t, c.Nodes[leader].Kill())
			harness.FailOn(t, c.Nodes[leader].Start(c.Ctx))
		}
		c.settle()
		c.judgeRound()
	})
	c.step("a new secret", func(*testing.T) {
		c.setPassword("second")
		c.settle()
		c.judgeRound()
	})
	for version, cause := range map[string]string{"never-ready": "is not ready", "crashes": "exited with status 1"} {
		c.step("a release that "+version, func(t *testing.T) {
			c.fails(cause, "apply", "-yes", c.File(c.text(version, "rollout {", "rollout {\nstart_deadline = \"12s\"")))
			c.settle()
			c.await("ready", 1)
			if reached := slices.Compact(c.who("start", "")); len(reached) != 1 || len(c.who("handover", "")) > 0 {
				t.Errorf("it has reached %v, want one that is not the primary", reached)
			}
		})
	}
	c.apply("3", `service "db" {`, `config "motd" { data = "hello" }
service "db" {
  mount "config" {
    config = "motd"
    path   = "motd"
  }`)
	c.step("drift", func(t *testing.T) {
		for i, n := range c.Nodes {
			harness.FailOn(t, os.Remove(fmt.Sprintf("/proc/%d/cwd/motd", c.processes(i)[0])))
			harness.FailOn(t, n.Restart(c.Ctx)) // compares the instances at once
		}
		c.await("ready", 3)
		c.judgeRound()
	})
	c.step("a member that lags", func(*testing.T) {
		catchUp := c.lag("db-3")
		c.Must("service", "restart", "db-2")
		c.Says("db-3 is not ready", "service", "show", "db-2")
		catchUp()
		c.await("ready", 2)
		c.judge(1)
	})
	c.step("a machine that has just died", func(t *testing.T) {
		leader, err := c.Leader(c.Ctx)
		harness.FailOn(t, err)
		lost := "db-3"
		if at, _ := c.home(lost); at == leader {
			lost = "db-2"
		}
		dead, _ := c.home(lost)
		c.At = leader
		c.Vanish(dead)
		c.Must("service", "restart", "db-1") // the store still says that all are ready
		c.Says("instar cluster remove "+c.Names[dead], "service", "show", "db-1")
		c.Must("apply", "-yes", "-detach", c.File(c.text("4")))
		c.Says("instar service scale "+lost+" 0", "service", "show", "db-1")
		if status := c.Must("status"); strings.Contains(status, "is not in effect") {
			t.Errorf("the status repeats the loss for each link:\n%s", status)
		}
		if out := c.Must("rollback", "db"); !strings.Contains(out, "but "+lost+" is not ready") {
			t.Errorf("a rollback does not name the dead member:\n%s", out)
		}
		c.Must("apply", "-yes", "-detach", c.File(c.text("4")))
		if stopped := c.who("stop", ""); len(stopped) > 0 {
			t.Fatalf("%v have stopped", stopped)
		}

		c.Must("cluster", "remove", c.Names[dead])
		c.Must("service", "scale", lost, "0")
		c.settle()
		if released := c.who("start", "4"); len(released) != 2 {
			t.Errorf("%v have the release, want the two that are left", released)
		}
	})
}

func (c *turns) setPassword(value string) {
	_, err := c.Nodes[c.At].API.SetSecret(c.Ctx, client.Write{}, "password",
		core.NewSecretValue{Value: []byte(value), Services: []string{"db"}})
	harness.FailOn(c.T, err)
}

func TestTurnsOfMachines(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newTurns(t)
	var byHand strings.Builder
	for n := 1; n <= 3; n++ {
		fmt.Fprintf(&byHand, `service "db-%d" {
  %s
  env   = { VERSION = "0" }
  names = { for n in [1, 2, 3] : "db-${n}" => "db-${n}" }
  rollout { bake = "0s" }
  %s
}
`, n, c.runs, harness.OnNode(c.Names[n-1]))
	}
	c.Must("apply", "-yes", c.File(byHand.String()))
	c.await("ready", 3)

	c.step("services become members", func(*testing.T) {
		c.apply("1")
		c.judge(3)
	})
	c.step("a patch of nodes", func(t *testing.T) {
		t.Log(c.Must("patch", "run", "-nodes", "-yes", "n1", "n2", "n3"))
		c.judgeRound()
		c.wantOnHosts(1, 1, 1)
	})
	c.step("two drains", func(t *testing.T) {
		t.Log(c.Must("node", "drain", "n2", "-wait", "-timeout", "2m"))
		c.Must("node", "drain", "n3", "-interrupt")
		c.Says("instar node drain -undo n2", "service", "show", "db-3")
		t.Log(c.Must("status"))
		c.wantOnHosts(1, 0, 1)

		c.Must("node", "drain", "-undo", "n2")
		c.Must("node", "drain", "n3", "-wait", "-timeout", "2m")
		c.wantOnHosts(1, 1, 0)
		c.Must("node", "drain", "-undo", "n3")
		c.await("ready", 2)
		c.judge(2)
	})
	c.step("snapshots that freeze", func(t *testing.T) {
		taken := c.snapshotAll()
		slices.SortFunc(taken, func(a, b core.VolumeSnapshot) int { return a.Taken.Compare(b.Taken) })
		for i, s := range taken[1:] {
			if s.Taken.Before(taken[i].Ended) {
				t.Errorf("two snapshots at once: %+v", taken)
			}
		}
		c.judge(0)
	})
	restarts := []string{`{ path = "data" }`, "{\npath = \"data\"\nsnapshot = true\nsnapshot_by = \"restart\"\n}"}
	c.apply("2", restarts...)
	c.step("snapshots that restart", func(*testing.T) {
		c.snapshotAll()
		c.await("ready", 3)
		c.judge(3)
	})
	c.step("a drain with a free node", func(t *testing.T) {
		c.fails("another member of its ensemble", "volume", "move", "db-1", "-to", "n2", "-yes")
		token, err := c.Nodes[0].API.CreateJoinToken(c.Ctx, client.Write{}, core.JoinTokenRequest{Role: core.RoleWorker})
		harness.FailOn(t, err)
		fourth, err := c.Add(c.Ctx)
		harness.FailOn(t, err)
		harness.FailOn(t, fourth.Join(c.Ctx, token.Text))
		harness.FailOn(t, c.AwaitReady(c.Ctx))

		catchUp := c.lag("db-3")
		c.Must("node", "drain", "n2")
		c.Says("db-3 is not ready", "node", "drain", "n2")
		catchUp()
		c.Must("node", "drain", "n2", "-wait", "-timeout", "2m")
		c.await("ready", 2)
		c.judge(1)
		c.wantOnHosts(1, 0, 1, 1)
	})
	c.step("a maximum age", func(*testing.T) {
		c.apply("2", append(restarts, "rollout {", "rollout {\nmax_age = \"1m\"")...)
		c.await("ready", 3)
		c.judgeRound()
	})
}

// snapshotAll asks for a volume snapshot of each member at once, and waits until they are saved.
func (c *turns) snapshotAll() (taken []core.VolumeSnapshot) {
	api := c.Nodes[c.At].API
	for _, member := range []string{"db-1", "db-2", "db-3"} {
		s, err := api.SaveVolumes(c.Ctx, client.Write{}, member, nil)
		harness.FailOn(c.T, err)
		taken = append(taken, s)
	}

	for i, s := range taken {
		waittest.Until(c.T, "the end of "+s.ID(), func() bool {
			taken[i], _ = api.VolumeSnapshot(c.Ctx, s.Service, s.Name)
			return taken[i].State.Over()
		})
		if taken[i].State != core.VolumeSaved {
			c.T.Errorf("%+v", taken[i])
		}
	}
	return taken
}

func TestTurnsOfContainers(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	const image = "127.0.0.1:1/member:1" // an engine that lacks it asks only its own namespace
	dir := buildMember(t)
	program, err := os.ReadFile(filepath.Join(dir, "member"))
	harness.FailOn(t, err)
	engine, err := dockertest.StartSparing(context.Background())
	dockertest.Need(t, err)
	t.Cleanup(func() { harness.FailOn(t, engine.Stop()) })
	harness.LoadImage(t, engine, "member:1", []dockertest.File{{Path: "member", Data: program, Mode: 0o755}},
		`ENTRYPOINT ["/member"]`)

	m, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Voters, o.NodeConfig = 1, nil
		o.Config = fmt.Sprintf("compute \"docker\" \"local\" { endpoint = %q }\n", engine.Endpoint)
		o.Wrap = func(_ int, command []string) []string { return harness.BesideEngine(engine)(command) }
	})
	c := &turns{
		Replicated: &harness.Replicated{Members: m, T: t, Ctx: ctx, Dir: dir},
		probe:      `["/member", "ask", "http://127.0.0.1:7000/ready"]`,
		runs: fmt.Sprintf(`artifact { source = %q }
  compute "docker" { command = ["serve", ":7000", "/data"] }
  port "http" { number = 7000 }
  volume "data" { path = "/data" }`, image),
	}
	c.apply("1", "size = 3", "size = 3\nallow_together = true")
	c.step("a release", func(*testing.T) {
		c.apply("2", "size = 3", "size = 3\nallow_together = true")
		c.judgeRound()
	})
}
