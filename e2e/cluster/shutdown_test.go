package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// tiers are the services front and db. front calls db, which has a volume. Both write their starts and stops to a file.
// db is slow to start and front is slow to stop, so only instar can put the lines in order.
type tiers struct{ journal string }

func deployTiers(t *testing.T, n *node.Node, dir, bake string) *tiers {
	t.Helper()
	s := &tiers{journal: harness.NewFileRegister(t, filepath.Join(dir, "journal")).URL}
	service := func(name, starts, stops, more string) string {
		script := fmt.Sprintf(`%[3]s; echo %[1]s starts >>%[2]s; setsid ./hello 127.0.0.1:${port.http} & `+
			`trap '%[4]s; echo %[1]s stops >>%[2]s; kill $!; exit' INT; while :; do sleep 0.1; done`, name, s.journal,
			starts, stops)
		return fmt.Sprintf(`service %q {
  artifact { source = %q }
  compute "process" {
    command     = ["/bin/sh", "-c", %q]
    stop_signal = "SIGINT"
  }
  port "http" {}
  health "http" {
    path        = "/"
    interval    = "200ms"
    timeout     = "5s"
    healthy_for = "200ms"
  }
  %s
}
`, name, harness.Built.Hello, script, more)
	}
	db := service("db", "test -e data/row && echo db has its data >>"+s.journal+"; touch data/row; sleep 1", ":",
		"volume \"data\" { path = \"data\" }\n  rollout { bake = \"0s\" }")
	front := service("front", ":", "sleep 1", fmt.Sprintf("env = { DB = service.db.url }\n  rollout { bake = %q }", bake))
	for i, text := range []string{db, db + front} {
		file := filepath.Join(dir, "tiers.hcl")
		harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
		args := []string{"apply", "-yes", file}
		if i > 0 {
			args = append(args, "-detach")
		}
		if out, err := n.CLI(t.Context(), args...); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	awaitTiers(t, n)
	s.want(t, "db starts", "front starts")
	return s
}

// take returns the lines since the last call.
func (s *tiers) take(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(s.journal)
	harness.FailOn(t, err)
	harness.FailOn(t, os.Truncate(s.journal, 0))
	return strings.TrimSpace(string(text))
}

func (s *tiers) want(t *testing.T, lines ...string) {
	t.Helper()
	if got, want := s.take(t), strings.Join(lines, "\n"); got != want {
		t.Errorf("the programs wrote:\n%s\nwant:\n%s", got, want)
	}
}

// awaitTiers waits until front and db each have one instance, which is healthy.
func awaitTiers(t *testing.T, n *node.Node) {
	t.Helper()
	services := []string{"db", "front"}
	harness.FailOn(t,
		waittest.Poll(t.Context(), harness.Patience, "front and db to be healthy", waittest.Check(func() bool {
			page, err := n.API.Instances(t.Context(), client.List{})
			found := slices.DeleteFunc(page.Items, func(v core.InstanceView) bool {
				return !slices.Contains(services, v.Instance.Service)
			})
			return err == nil && len(found) == len(services) && !slices.ContainsFunc(found, func(v core.InstanceView) bool {
				return v.Status == nil || !v.Status.Healthy || v.Status.Shutdown
			})
		})))
}

// wantNoFailure fails if the log has an instance that failed, a back-off, a lack of room, or a node that failed.
func wantNoFailure(t *testing.T, n *node.Node) {
	t.Helper()
	out, err := n.CLI(t.Context(), "events")
	harness.FailOn(t, err)
	if !strings.Contains(out, "has started again after its shutdown") && !strings.Contains(out, "service db is new") {
		t.Errorf("the events do not cover the test:\n%s", out)
	}
	// On a busy machine, a node that has just joined can be late with its first heartbeat.
	if _, later, found := strings.Cut(out, " is new"); found {
		out = later
	}
	for line := range strings.Lines(out) {
		for _, bad := range []string{
			"has failed", "is lost", "no room", "is down", "is unreachable", "rolled back", "was killed",
		} {
			if strings.Contains(line, bad) {
				t.Errorf("event: %s", line)
			}
		}
	}
	page, err := n.API.Services(t.Context(), client.List{})
	harness.FailOn(t, err)
	for i := range page.Items {
		if svc := &page.Items[i].Service; svc.Backoff != nil {
			t.Errorf("%s has a back-off: %+v", svc.Name, svc.Backoff)
		}
	}
}

// A single node stops callers first, whatever its daemon does, and starts them last. The bake of front goes on
// afterwards.
func TestShutdownOfSingleNode(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	for name, stop := range map[string]func(*testing.T, *node.Node){
		"with the daemon": func(t *testing.T, n *node.Node) { harness.ShutDown(t, n) },
		"without the daemon": func(t *testing.T, n *node.Node) {
			harness.FailOn(t, n.Stop(t.Context()))
			harness.ShutDown(t, n)
		},
		"the configuration is half edited": func(t *testing.T, n *node.Node) {
			file := filepath.Join(t.TempDir(), "instard.hcl")
			harness.FailOn(t,
				os.WriteFile(file, fmt.Appendf(nil, "data_dir = %q\nlog {\n  level = \"debug\n", n.DataDir()), 0o600))
			harness.Execute(t, n.Binary("instard"), "shutdown", "-config", file)
		},
		"the daemon hangs": func(t *testing.T, n *node.Node) {
			harness.FailOn(t, n.Pause())
			harness.ShutDown(t, n, "-timeout", "20s")
		},
		"the command is killed": func(t *testing.T, n *node.Node) {
			command := harness.ShutdownOf(t.Context(), n)
			logs := func(text string) {
				harness.FailOn(t, waittest.Poll(t.Context(), harness.Patience, text,
					waittest.Check(func() bool { return strings.Contains(n.Log(50), text) })))
			}
			harness.FailOn(t, command.Start())
			logs("stopping front")
			harness.FailOn(t, command.Process.Kill())
			_ = command.Wait() // killed
			logs("stopped 2 instances")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t)
			s := deployTiers(t, c.Node, c.Dir, "1h")
			front := func() core.Rollout {
				r, err := c.Node.API.Rollout(t.Context(), core.RolloutID("front", 1))
				harness.FailOn(t, err)
				return r.Rollout
			}
			c.Await("the bake", func() bool { return front().Phase == core.RolloutBaking })
			before := front()
			stop(t, c.Node)
			s.want(t, "front stops", "db stops")
			if c.Node.Running() {
				harness.FailOn(t, c.Node.Stop(t.Context()))
			}
			harness.FailOn(t, c.Node.Start(t.Context()))
			awaitTiers(t, c.Node)
			s.want(t, "db has its data", "db starts", "front starts")
			c.Await("the bake to begin again", func() bool {
				r := front()
				return r.Phase == core.RolloutBaking && r.Suspended == "" && r.ConfirmedAt.After(before.ConfirmedAt)
			})
			wantNoFailure(t, c.Node)

			harness.FailOn(t, c.Node.Restart(t.Context())) // I9
			awaitTiers(t, c.Node)
			s.want(t)
		})
	}
}

// The leader shuts down under load, and no request at the other nodes fails (I8). It takes instances again after its
// start.
func TestShutdownOfLeaderUnderLoad(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := harness.NewTrio(t)
	tr.Settled(t, 0, 3)
	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	n, name, stays := tr.Nodes[leader], tr.Names[leader], (leader+1)%3
	shoppers := harness.StartCustomers(tr.Dial, slices.Delete(slices.Clone(tr.Addresses), leader, leader+1))
	if out := harness.ShutDown(t, n); !strings.Contains(out, "stopped 0 instances") {
		t.Error("not all instances have moved")
	}
	if now := tr.Settled(t, stays, 3); on(now, name) {
		t.Errorf("an instance is on %s: %v", name, now)
	}
	if now, err := tr.Leader(tr.Ctx); err != nil || now == leader {
		t.Errorf("%s still leads: %v", name, err)
	}
	if conn, err := tr.Dial(tr.Ctx, "tcp", tr.Addresses[leader]); err == nil {
		t.Errorf("%s still listens: %v", name, conn.Close())
	}
	harness.FailOn(t, n.Stop(tr.Ctx))
	tr.Await(t, "the node to be shut down", func() bool {
		return strings.Contains(tr.Must(t, stays, "node", "list"), "shut down")
	})
	again(tr.Ctx, t, n)
	harness.FailOn(t, tr.AwaitReady(tr.Ctx))
	tr.Await(t, "the node to be ready", func() bool {
		return !strings.Contains(tr.Must(t, stays, "node", "list"), "shut")
	})
	tr.Must(t, stays, "service", "scale", "hello", "4")
	if now := tr.Settled(t, stays, 4); !on(now, name) {
		t.Errorf("nothing is on %s, which has returned: %v", name, now)
	}
	shoppers.Leave(t)
	wantNoFailure(t, tr.Nodes[stays])
	tr.OnceEach(t)
}

// All machines power off, at the same time or each after the other, so that the last one has no quorum. A drained node
// stays drained.
func TestShutdownOfAllNodes(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	for name, together := range map[string]bool{"together": true, "one after the other": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tr := harness.EmptyTrio(t, harness.Built.Bin)
			tr.Must(t, 0, "node", "drain", "n1")
			tr.Apply(t, 0, "hello", 2)
			s := deployTiers(t, tr.Nodes[0], tr.Dir, "0s")
			var group sync.WaitGroup
			for _, n := range tr.Nodes {
				group.Go(func() {
					harness.ShutDown(t, n)
					stopped(t, n)
				})
				if !together {
					group.Wait()
				}
			}
			group.Wait()
			if alive := tr.Births.Alive(); len(alive) > 0 {
				t.Errorf("instances still run: %v", alive)
			}
			// An instance may still move to a node that has not seen its own request yet.
			if lines := s.take(t); together && !strings.HasSuffix(lines, "front stops\ndb stops") {
				t.Errorf("the programs wrote:\n%s", lines)
			}
			again(tr.Ctx, t, tr.Nodes...)
			if now := tr.Settled(t, 0, 2); on(now, "n1") {
				t.Errorf("an instance is on n1, which is drained: %v", now)
			}
			awaitTiers(t, tr.Nodes[0])
			s.want(t, "db has its data", "db starts", "front starts")
			wantNoFailure(t, tr.Nodes[0])
			tr.OnceEach(t)
		})
	}
}

// A member of this version shuts down under a leader of the last release. Its instances move first, and no request
// fails.
func TestShutdownUnderAnOlderLeader(t *testing.T) {
	soak.Only(t, soak.Upgrade) // building the previous release takes minutes
	t.Parallel()
	tr := harness.NewTrioOf(t, releasedBinaries(t))
	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	at := (leader + 1) % 3
	n := tr.Nodes[at]
	n.Use(harness.Built.Bin)
	harness.FailOn(t, n.Restart(tr.Ctx))
	if now := tr.Settled(t, leader, 3); !on(now, tr.Names[at]) {
		t.Fatalf("nothing is on %s: %v", tr.Names[at], now)
	}
	shoppers := harness.StartCustomers(tr.Dial, slices.Delete(slices.Clone(tr.Addresses), at, at+1))
	if out := harness.ShutDown(t, n); !strings.Contains(out, "stopped 0 instances") {
		t.Error("not all instances have moved")
	}
	harness.FailOn(t, n.Restart(tr.Ctx))
	tr.Await(t, "the leader to hear the node again", func() bool {
		v, err := tr.Nodes[leader].API.NodeView(tr.Ctx, tr.Names[at])
		return err == nil && (v.Status == nil || v.Status.State == core.NodeReady) && v.Node.Shutdown == nil
	})
	tr.Must(t, leader, "service", "scale", "hello", "4")
	if now := tr.Settled(t, leader, 4); !on(now, tr.Names[at]) {
		t.Errorf("nothing is on %s, which has returned: %v", tr.Names[at], now)
	}
	shoppers.Leave(t)
}

// The cluster is restored and decides nothing. Its instances still stop in order, and return after the approval.
func TestShutdownBeforeARecoveryIsApproved(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	s := deployTiers(t, c.Node, c.Dir, "0s")
	file := filepath.Join(c.Dir, "snapshot")
	c.Must("snapshot", "save", file)
	c.Must("snapshot", "restore", file, "-yes")
	c.Await("the recovery", func() bool {
		_, err := c.Node.API.Recovery(t.Context())
		return err == nil
	})
	harness.ShutDown(t, c.Node)
	s.want(t, "front stops", "db stops")
	harness.FailOn(t, c.Node.Restart(t.Context()))
	c.Await("the approval", func() bool {
		code, _ := c.Instar("recovery", "approve", "-yes")
		return code == 0
	})
	awaitTiers(t, c.Node)
	s.want(t, "db has its data", "db starts", "front starts")
	wantNoFailure(t, c.Node)
}

// A migration ends before the database stops, and its rollout succeeds after the return.
func TestShutdownWaitsForAMigration(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	c := harness.NewCluster(t)
	s := deployTiers(t, c.Node, c.Dir, "0s")
	file := filepath.Join(c.Dir, "app.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `service "app" {
  artifact { source = %q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "tcp" { healthy_for = "200ms" }
  task "migrate" {
    when    = "before_start"
    command = ["/bin/sh", "-c", "echo migrating >>%[2]s; sleep 3; echo migrated >>%[2]s"]
  }
  rollout { bake = "0s" }
}`, harness.Built.Hello, s.journal), 0o600))
	c.Must("apply", "-yes", "-detach", file)
	c.Await("the migration", func() bool {
		info, err := os.Stat(s.journal)
		return err == nil && info.Size() > 0
	})
	harness.ShutDown(t, c.Node)
	s.want(t, "migrating", "migrated", "front stops", "db stops")
	harness.FailOn(t, c.Node.Restart(t.Context()))
	c.Await("the end of the rollout", func() bool {
		r, err := c.Node.API.Rollout(t.Context(), core.RolloutID("app", 1))
		return err == nil && r.Rollout.Phase.Good()
	})
	awaitTiers(t, c.Node)
	s.want(t, "db has its data", "db starts", "front starts")
	wantNoFailure(t, c.Node)
}
