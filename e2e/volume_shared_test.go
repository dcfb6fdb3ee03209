package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// asDaemon lets processes run as one user, which those of a shared volume need.
const asDaemon = `compute "process" "local" { allowed_users = ["daemon"] }`

// sharingLedger declares a ledger whose instances all append to the file uploads/NAME.
func sharingLedger(program, name, volume, more string) string {
	return fmt.Sprintf(`service %[2]q {
  artifact { source = %[1]q }
  compute "process" {
    command = ["./ledger", "-shared", "127.0.0.1:${port.http}", "uploads/%[2]s"]
    user    = "daemon"
  }
  port "http" {}
  health "tcp" {
    interval    = "100ms"
    healthy_for = "100ms"
    failures    = 100
  }
  volume "uploads" {
    path = "uploads"
    %[3]s
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
  %[4]s
}
`, program, name, volume, more)
}

func declare(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "set.hcl")
	failOn(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// nodesOf returns the nodes that have instances of some services.
func (m *moving) nodesOf(services ...string) (nodes []string) {
	page, err := m.Nodes[0].API.Instances(m.ctx, client.List{})
	failOn(m.t, err)
	for _, v := range page.Items {
		if slices.Contains(services, v.Instance.Service) && !slices.Contains(nodes, v.Instance.Node) {
			nodes = append(nodes, v.Instance.Node)
		}
	}
	return nodes
}

// Two instances of web write each request to a shared volume, and pass it to a worker, which writes it there, too. The
// worker also has a volume of its own. They move together under load: by hand, after a failed attempt, and by a drain.
func TestServicesMoveWithTheirSharedVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	m := newEmptyMoving(t, func(o *node.ClusterOptions) {
		usual := o.NodeConfig
		o.NodeConfig = func(i int) string { return strings.Replace(usual(i), `compute "process" "local" {}`, asDaemon, 1) }
	})
	set := func(version, where string) string {
		return declare(t, sharingLedger(m.program, "web", "shared = true", `count = 2
  env = { NEXT = service.worker.address, VERSION = "`+version+`" }
  route "web" { listen = "0.0.0.0:8080" }`)+
			sharingLedger(m.program, "worker", `from = "web"`, where+`volume "cache" { path = "cache" }`))
	}
	areOn := func(node string) {
		t.Helper()
		m.await(t, "all instances on "+node, func() bool { return slices.Equal(m.nodesOf("web", "worker"), []string{node}) })
	}
	m.must(t, "apply", "-yes", set("1", onNode("n3")))
	areOn("n3")
	m.refuses("cannot run service worker", "volume", "move", "web", "-to", "n2", "-plan")
	m.refuses("must run on node n3", "plan", set("1", onNode("n1")))
	more, end := m.write(0)
	m.must(t, "apply", "-yes", set("2", "")) // revision 1 of web stays warm
	t.Log(m.must(t, "volume", "move", "worker", "-to", "n2", "-yes"))
	areOn("n2")
	more()

	m.service = "web"
	m.beginUntil(0, 2, core.VolumeSending)
	failOn(t, m.Nodes[2].Pause())
	if move := m.awaitEnd(0); move.State != core.VolumeFailed {
		t.Fatalf("the move to a node that does not answer: %+v", move)
	}
	more()
	failOn(t, m.Nodes[2].Continue())
	areOn("n2")

	t.Log(m.must(t, "node", "drain", "n2", "-wait"))
	end()
	view, err := m.Nodes[0].API.Volume(m.ctx, "web", "uploads")
	failOn(t, err)
	areOn(view.Volume.Node)
	home := m.Nodes[slices.Index(m.Names, view.Volume.Node)].DataDir()
	passed, err := os.ReadFile(filepath.Join(home, "volumes/web/uploads", strconv.Itoa(view.Volume.Number), "worker"))
	if want := m.lines(); err != nil || len(passed) != len(want) || view.Volume.Node == "n2" {
		t.Errorf("on %s, the worker has written %d of %d bytes: %v", view.Volume.Node, len(passed), len(want), err)
	}
}

// newSharingCluster returns a node whose processes may have a common user, and the ledger.
func newSharingCluster(t *testing.T) (c *cluster, ledger string) {
	t.Helper()
	need.Root(t)
	config := declare(t, "node { name = \"n1\" }\ntraffic \"proxy\" \"local\" {}\n"+asDaemon)
	c = startCluster(t, node.Options{Config: config}, func(string) {})
	failOn(t, node.BuildPackage(t.Context(), built.repository, "./e2e/ledger", c.dir+"/"))
	return c, filepath.Join(c.dir, "ledger")
}

// A worker and a task each append to two files in turn, as fast as they can. In a snapshot of the owner, neither is
// ahead by more than one write. A restore replaces the data for all, and fails no request.
func TestSnapshotOfASharedVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, ledger := newSharingCluster(t)
	inTurn := func(name string) string {
		return fmt.Sprintf(`["sh", "-c", "cd files; while :; do echo >> %[1]s.a; echo >> %[1]s.b; done"]`, name)
	}
	set := func(way string) string {
		return declare(t, sharingLedger(ledger, "web", "shared = true\n"+way,
			fmt.Sprintf("count = 2\nroute \"web\" { listen = %q }", c.listen))+fmt.Sprintf(`service "worker" {
  compute "process" {
    command = %s
    user    = "daemon"
  }
  volume "uploads" {
    path = "files"
    from = "web"
  }
  task "import" { command = %s }
  rollout { bake = "0s" }
}
service "viewer" {
  compute "process" {
    command = ["sleep", "3600"]
    user    = "daemon"
  }
  volume "uploads" {
    path      = "files"
    from      = "web"
    read_only = true
  }
  task "read" { command = ["grep", "-q", "kept", "files/web"] }
  task "write" { command = ["touch", "files/forbidden"] }
  rollout { bake = "0s" }
}`, inTurn("worker"), inTurn("task")))
	}
	c.must("apply", "-yes", set(""))
	w := &writers{url: "http://" + c.listen, stop: make(chan struct{})}
	w.group.Go(func() { w.write("kept", true) })
	size := func(path ...string) int64 {
		info, err := os.Stat(filepath.Join(c.node.DataDir(), "volumes", filepath.Join(path...)))
		if err != nil {
			return 0
		}
		return info.Size()
	}
	snapshot := func() (s core.VolumeSnapshot) {
		failOn(t, json.Unmarshal([]byte(c.must("volume", "snapshot", "web", "-o", "json")), &s))
		return s
	}
	c.must("task", "run", "worker", "import", "-detach")
	c.await("the task and web write", func() bool { return size("web/uploads/1/task.b") > 0 && w.count() > 0 })
	c.must("task", "run", "viewer", "read")
	c.refuses("Read-only file system", "task", "run", "viewer", "write")
	var s core.VolumeSnapshot
	for range 3 {
		s = snapshot()
		for _, name := range []string{"worker", "task"} {
			a, b := size(".snapshots/web", s.Name, "uploads", name+".a"), size(".snapshots/web", s.Name, "uploads", name+".b")
			if !s.Frozen || b == 0 || a != b && a != b+1 {
				t.Errorf("the %s has %d and %d writes in %+v", name, a, b, s)
			}
		}
	}
	c.mustContain(c.must("volume", "show", "web/uploads"), "shared with viewer and worker", "snapshots by freeze")
	c.must("snapshot", "save", "-volumes", filepath.Join(c.dir, "all.snapshot"))
	c.refuses("instar volume snapshot web", "volume", "snapshot", "worker")
	c.refuses("uses a volume of service", "service", "delete", "web", "-yes")
	c.refuses("task worker/import", "volume", "restore", "web", s.Name, "-yes")
	c.must("task", "cancel", "worker", "import", "-wait")

	c.must("volume", "restore", "web", s.Name, "-yes")
	if got, want := size("web/uploads/1/task.a"), size(".snapshots/web", s.Name, "uploads/task.a"); got != want {
		t.Errorf("after the restore the file has %d bytes, want %d", got, want)
	}
	restored := size("web/uploads/1/worker.a")
	c.await("the worker writes to the restored data", func() bool { return size("web/uploads/1/worker.a") > restored })
	c.must("task", "run", "viewer", "read")
	c.must("apply", "-yes", set(`snapshot_by = "restart"`))
	if s := snapshot(); s.Live {
		t.Errorf("the snapshot by restart: %+v", s)
	}
	before := w.count()
	c.await("more writes", func() bool { return w.count() > before })
	close(w.stop)
	w.group.Wait()
	if len(w.failed) > 0 {
		t.Errorf("%d requests have failed: %s", len(w.failed), w.failed[0])
	}
	c.must("service", "scale", "web", "0", "-wait")
	c.refuses("uses the volume web/uploads", "volume", "remove", "web/uploads", "-yes")
}

func (c *cluster) refuses(text string, args ...string) {
	c.Helper()
	if code, out := c.instar(args...); code == 0 || !strings.Contains(out, text) {
		c.Errorf("instar %s: exit code %d, want a refusal with %q:\n%s", strings.Join(args, " "), code, text, out)
	}
}
