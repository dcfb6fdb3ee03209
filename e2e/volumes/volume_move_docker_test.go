package volumes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/compute/docker/dockertest"
)

const movedImage = "127.0.0.1:1/ledger:1" // an engine that lacks it asks only its own namespace

// newMovingWithDocker starts a cluster whose first two nodes have an engine with the image.
func newMovingWithDocker(t *testing.T, voters, workers int) *harness.Moving {
	dir := t.TempDir()
	harness.FailOn(t, node.BuildPackage(t.Context(), harness.Built.Repository, "./e2e/apps/ledger", dir+"/"))
	program, err := os.ReadFile(filepath.Join(dir, "ledger"))
	harness.FailOn(t, err)
	var engines [2]*dockertest.Engine
	for i := range engines {
		engines[i], err = dockertest.StartSparing(context.Background())
		dockertest.Need(t, err)
		t.Cleanup(func() { harness.FailOn(t, engines[i].Stop()) })
	}
	_, err = engines[0].Import(t.Context(), movedImage, []dockertest.File{{Path: "ledger", Data: program, Mode: 0o755}},
		`ENTRYPOINT ["/ledger"]`)
	harness.FailOn(t, err)
	saved, err := engines[0].API.ImageSave(t.Context(), []string{movedImage})
	harness.FailOn(t, err)
	loaded, err := engines[1].API.ImageLoad(t.Context(), saved)
	harness.FailOn(t, err)
	_, err = io.Copy(io.Discard, loaded)
	harness.FailOn(t, errors.Join(err, loaded.Close(), saved.Close()))
	cluster, ctx := harness.Neighbours(t, func(o *node.ClusterOptions) {
		o.Voters, o.Workers = voters, workers
		o.NodeConfig = func(i int) string {
			if i > len(engines) {
				return "traffic \"proxy\" \"edge3\" {}\n"
			}
			return fmt.Sprintf("compute \"docker\" \"local\" {\n endpoint = %q\n address = %q\n}\n"+
				"traffic \"proxy\" \"edge%d\" {}\n", engines[i-1].Endpoint, engines[i-1].Address, i)
		}
	})
	return &harness.Moving{Maintained: &harness.Maintained{Members: cluster, Ctx: ctx, Dir: dir}, T: t}
}

// A database in a container moves to another engine and back under load, with a container that uses its shared volume.
func TestVolumeMovesWithDocker(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := newMovingWithDocker(t, 1, 1)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	m.Must(t, "apply", "-yes", harness.Declare(t, fmt.Sprintf(`service "db" {
  artifact { source = %[1]q }
  compute "docker" {
    command = [":8080", "/data/ledger"]
    user    = "999"
  }
  port "http" { number = 8080 }
  volume "data" { path = "/data" }
  volume "exports" {
    path   = "/exports"
    shared = true
  }
  health "http" {
    interval = "500ms"
    failures = 20
  }
  route "db" {
    listen = %[2]q
    target = "edge1"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}
service "exporter" {
  artifact { source = %[1]q }
  compute "docker" { command = [":8080", "/out/ledger"] }
  volume "exports" {
    path = "/out"
    from = "db"
  }
  rollout { bake = "0s" }
}`, movedImage, listen)))
	w := &harness.Writers{URL: "http://" + listen, Stop: make(chan struct{})}
	w.Group.Go(func() { w.Write("new", false) })
	w.Group.Go(func() { w.Write("kept", true) })
	for range 2 {
		to := m.Names[1-m.Home()]
		t.Log(m.Must(t, "volume", "move", "db", "-to", to, "-yes"))
		awaitOneCopy(m)
		if nodes := nodesOf(m, "db", "exporter"); !slices.Equal(nodes, []string{to}) {
			t.Errorf("the containers are on %v, want %s", nodes, to)
		}
		before := w.Count()
		m.Await(t, "more writes", func() bool { return w.Count() > before+20 })
	}
	if out := m.Must(t, "volume", "snapshot", "db"); !strings.Contains(out, "was frozen") {
		t.Errorf("the containers were not frozen:\n%s", out)
	}
	close(w.Stop)
	w.Group.Wait()
	w.Judge(t)
}

// The guard kills a container whose instard has died, and the database starts from its copy in another engine.
func TestVolumeFailsOverWithDocker(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m := newMovingWithDocker(t, 3, 0)
	r := &harness.Replicated{Members: m.Members, T: t, Ctx: m.Ctx, Dir: m.Dir, At: 2}
	defer r.LogIfFailed()
	r.Must("apply", "-yes", r.File(fmt.Sprintf(`service "db" {
  artifact { source = %q }
  compute "docker" {
    command = [":8080", "/data/db"]
    user    = "999"
  }
  port "http" { number = 8080 }
  health "tcp" {}
  volume "data" {
    path = "/data"
    %s
  }
  rollout { bake = "0s" }
}`, movedImage, harness.AutomaticFailover)))
	home, holder := r.AwaitCopies()
	old, err := os.OpenFile(r.Volumes(home, "db/data/1/db"), os.O_WRONLY, 0)
	harness.FailOn(t, err)
	defer func() { _ = old.Close() }()
	hasEnded := func() bool { return unix.Flock(int(old.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil }
	_, err = old.WriteString("kept\n")
	if err != nil || hasEnded() {
		t.Fatalf("the ledger does not hold its file: %v", err)
	}
	r.AwaitCopies()
	harness.FailOn(t, r.Nodes[home].Kill())
	r.AwaitMoveFrom(home)
	data, err := os.ReadFile(r.Volumes(holder, "db/data/2/db"))
	if string(data) != "kept\n" || !hasEnded() {
		t.Errorf("the survivor has %q (%v); the old container has ended: %t", data, err, hasEnded())
	}
}
