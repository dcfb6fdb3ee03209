package volumes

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
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// nodesOf returns the nodes that have instances of some services.
func nodesOf(m *harness.Moving, services ...string) (nodes []string) {
	page, err := m.Nodes[0].API.Instances(m.Ctx, client.List{})
	harness.FailOn(m.T, err)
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
	m := harness.NewEmptyMoving(t, func(o *node.ClusterOptions) {
		usual := o.NodeConfig
		o.NodeConfig = func(i int) string {
			return strings.Replace(usual(i), `compute "process" "local" {}`, harness.AsDaemon, 1)
		}
	})
	set := func(version, where string) string {
		return harness.Declare(t, harness.SharingLedger(m.Program, "web", "shared = true", `count = 2
  env = { NEXT = service.worker.address, VERSION = "`+version+`" }
  route "web" { listen = "0.0.0.0:8080" }`)+
			harness.SharingLedger(m.Program, "worker", `from = "web"`, where+`volume "cache" { path = "cache" }`))
	}
	areOn := func(node string) {
		t.Helper()
		m.Await(t, "all instances on "+node, func() bool { return slices.Equal(nodesOf(m, "web", "worker"), []string{node}) })
	}
	m.Must(t, "apply", "-yes", set("1", harness.OnNode("n3")))
	areOn("n3")
	m.Refuses("cannot run service worker", "volume", "move", "web", "-to", "n2", "-plan")
	m.Refuses("must run on node n3", "plan", set("1", harness.OnNode("n1")))
	more, end := m.Write(0)
	m.Must(t, "apply", "-yes", set("2", "")) // revision 1 of web stays warm
	t.Log(m.Must(t, "volume", "move", "worker", "-to", "n2", "-yes"))
	areOn("n2")
	more()

	m.Service = "web"
	beginUntil(m, 0, 2, core.VolumeSending)
	harness.FailOn(t, m.Nodes[2].Pause())
	if move := awaitEnd(m, 0); move.State != core.VolumeFailed {
		t.Fatalf("the move to a node that does not answer: %+v", move)
	}
	more()
	harness.FailOn(t, m.Nodes[2].Continue())
	areOn("n2")

	t.Log(m.Must(t, "node", "drain", "n2", "-wait"))
	end()
	view, err := m.Nodes[0].API.Volume(m.Ctx, "web", "uploads")
	harness.FailOn(t, err)
	areOn(view.Volume.Node)
	home := m.Nodes[slices.Index(m.Names, view.Volume.Node)].DataDir()
	passed, err := os.ReadFile(filepath.Join(home, "volumes/web/uploads", strconv.Itoa(view.Volume.Number), "worker"))
	if want := m.Lines(); err != nil || len(passed) != len(want) || view.Volume.Node == "n2" {
		t.Errorf("on %s, the worker has written %d of %d bytes: %v", view.Volume.Node, len(passed), len(want), err)
	}
}

// A worker and a task each append to two files in turn, as fast as they can. In a snapshot of the owner, neither is
// ahead by more than one write. A restore replaces the data for all, and fails no request.
func TestSnapshotOfASharedVolume(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, ledger := harness.NewSharingCluster(t)
	inTurn := func(name string) string {
		return fmt.Sprintf(`["sh", "-c", "cd files; while :; do echo >> %[1]s.a; echo >> %[1]s.b; done"]`, name)
	}
	set := func(way string) string {
		return harness.Declare(t, harness.SharingLedger(ledger, "web", "shared = true\n"+way,
			fmt.Sprintf("count = 2\nroute \"web\" { listen = %q }", c.Listen))+fmt.Sprintf(`service "worker" {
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
	c.Must("apply", "-yes", set(""))
	w := &harness.Writers{URL: "http://" + c.Listen, Stop: make(chan struct{})}
	w.Group.Go(func() { w.Write("kept", true) })
	size := func(path ...string) int64 {
		info, err := os.Stat(filepath.Join(c.Node.DataDir(), "volumes", filepath.Join(path...)))
		if err != nil {
			return 0
		}
		return info.Size()
	}
	snapshot := func() (s core.VolumeSnapshot) {
		harness.FailOn(t, json.Unmarshal([]byte(c.Must("volume", "snapshot", "web", "-o", "json")), &s))
		return s
	}
	c.Must("task", "run", "worker", "import", "-detach")
	c.Await("the task and web write", func() bool { return size("web/uploads/1/task.b") > 0 && w.Count() > 0 })
	c.Must("task", "run", "viewer", "read")
	c.Refuses("Read-only file system", "task", "run", "viewer", "write")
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
	c.MustContain(c.Must("volume", "show", "web/uploads"), "shared with viewer and worker", "snapshots by freeze")
	c.Must("snapshot", "save", "-volumes", filepath.Join(c.Dir, "all.snapshot"))
	c.Refuses("instar volume snapshot web", "volume", "snapshot", "worker")
	c.Refuses("uses a volume of service", "service", "delete", "web", "-yes")
	c.Refuses("task worker/import", "volume", "restore", "web", s.Name, "-yes")
	c.Must("task", "cancel", "worker", "import", "-wait")

	c.Must("volume", "restore", "web", s.Name, "-yes")
	if got, want := size("web/uploads/1/task.a"), size(".snapshots/web", s.Name, "uploads/task.a"); got != want {
		t.Errorf("after the restore the file has %d bytes, want %d", got, want)
	}
	restored := size("web/uploads/1/worker.a")
	c.Await("the worker writes to the restored data", func() bool { return size("web/uploads/1/worker.a") > restored })
	c.Must("task", "run", "viewer", "read")
	c.Must("apply", "-yes", set(`snapshot_by = "restart"`))
	if s := snapshot(); s.Live {
		t.Errorf("the snapshot by restart: %+v", s)
	}
	before := w.Count()
	c.Await("more writes", func() bool { return w.Count() > before })
	close(w.Stop)
	w.Group.Wait()
	if len(w.Failed) > 0 {
		t.Errorf("%d requests have failed: %s", len(w.Failed), w.Failed[0])
	}
	c.Must("service", "scale", "web", "0", "-wait")
	c.Refuses("uses the volume web/uploads", "volume", "remove", "web/uploads", "-yes")
}
