package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// applyRedis deploys a Redis with a volume as the service shop. more is added to the declaration.
func (c *cluster) applyRedis(more string) *redisClient {
	c.Helper()
	return c.applyRedisWith(`volume "data" { path = "data" }`, more)
}

// applyRedisWith is applyRedis with another volume block.
func (c *cluster) applyRedisWith(volume, more string) *redisClient {
	need.Program(c, "redis-server")
	c.Helper()
	file := filepath.Join(c.dir, "redis.hcl")
	//nolint:lll // the lines are data
	text := fmt.Sprintf(`service "shop" {
  artifact { source = %q }
  compute "process" {
    command = ["./announce", %q, "/usr/bin/redis-server", "--bind", "127.0.0.1", "--port", "${port.redis}", "--dir", "data", "--appendonly", "yes"]
  }
  port "redis" {}
  health "tcp" {}
  %s
  route "shop" {
    listen   = %q
    protocol = "tcp"
    drain    = "200ms"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
%s}`, built.hello, c.births.url, volume, c.listen, more)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		c.Fatal(err)
	}
	c.must("apply", "-yes", file)
	r := &redisClient{address: c.listen, stop: make(chan struct{})}
	r.group.Go(r.run)
	return r
}

// TestDataIsInClusterSnapshots: a schedule saves the cluster with the data of a Redis that holds back its writes for
// the copy and is not replaced. The file is enough to restore the service on an empty machine, with every write that
// was acknowledged before.
func TestDataIsInClusterSnapshots(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	_, port, _ := strings.Cut(c.listen, ":")
	r := c.applyRedis(fmt.Sprintf(`  task "freeze" {
    when    = "before_snapshot"
    command = ["sh", "-c", "redis-cli -p %[1]s save && redis-cli -p %[1]s client pause 600000 write"]
  }
  task "thaw" {
    when    = "after_snapshot"
    command = ["redis-cli", "-p", %[1]q, "client", "unpause"]
    retries = 3
  }
`, port))
	r.more(c)
	c.mustContain(c.mustFail("snapshot", "save", filepath.Join(c.dir, "early.instar"), "-volumes"),
		"shop/data has no snapshot")
	before := r.acked.Load()
	backup := filepath.Join(c.dir, "backup")
	if err := os.Mkdir(backup, 0o700); err != nil {
		t.Fatal(err)
	}
	c.must("snapshot", "schedule", "set", "nightly", "-every", "24h", "-to", backup, "-volumes")
	c.await("the schedule has run", func() bool {
		page, err := c.node.API.Schedules(t.Context(), client.List{})
		if err == nil && len(page.Items) == 1 && page.Items[0].Failing != nil {
			t.Fatal(page.Items[0].Failing.Error)
		}
		return err == nil && len(page.Items) == 1 && page.Items[0].Last != nil
	})
	r.more(c) // the writes go on
	if made := c.births.counts(); len(made) != 1 {
		t.Errorf("the instance was replaced for the snapshot: %v", made)
	}
	for _, task := range []string{"freeze", "thaw"} {
		if out := c.must("task", "history", "shop", task); strings.Count(out, "succeeded") != 1 {
			t.Errorf("%s must have run once:\n%s", task, out)
		}
	}
	c.must("snapshot", "drill", "-in", backup)
	files, err := filepath.Glob(filepath.Join(backup, "*.instar"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the schedule has saved %v, %v", files, err)
	}
	if m := c.saved(filepath.Join(c.dir, "now.instar"), "-volumes"); len(m.Artifacts) != 1 ||
		m.Artifacts[0].Driver != core.VolumesDriver {
		t.Errorf("a snapshot by hand has %+v, want the data of one service", m.Artifacts)
	}
	close(r.stop)
	r.group.Wait()

	c.loseMachine()
	c.restore(files[0], "-rebuild")
	c.await("the recovery is approved", func() bool { view, ok := c.recovery(); return !ok || !view.Approved.IsZero() })
	c.await("the restored schedule, which is due, fails without the data", func() bool {
		page, err := c.node.API.Schedules(t.Context(), client.List{})
		return err == nil && len(page.Items) == 1 && page.Items[0].Failing != nil
	})
	page, err := c.node.API.VolumeSnapshots(t.Context(), client.List{})
	page.Items = slices.DeleteFunc(page.Items, func(s core.VolumeSnapshot) bool { return s.State != core.VolumeSaved })
	if err != nil || len(page.Items) != 1 {
		t.Fatalf("the restored cluster has the snapshots %+v, %v", page.Items, err)
	}
	c.await("the service does not start without its data", func() bool {
		return strings.Contains(c.must("status"), "instar volume restore shop "+page.Items[0].Name)
	})
	if out, err := c.node.CLI(t.Context(), "volume", "snapshot", "shop"); err == nil ||
		!strings.Contains(out, "its data is missing") {
		t.Errorf("a snapshot of lost data: %v\n%s", err, out)
	}
	c.must("volume", "restore", "shop", page.Items[0].Name, "-yes")
	c.await("the instance with the data serves", func() bool { return len(c.serving()) == 1 })
	c.await("the recovery ends", func() bool { _, ok := c.recovery(); return !ok })
	if missing := r.missing(t, before); missing > 0 {
		t.Errorf("%d of %d writes before the snapshot are missing", missing, before)
	}
	if m := c.saved(filepath.Join(c.dir, "after.instar"), "-volumes"); len(m.Artifacts) != 1 ||
		m.Artifacts[0].Digest != page.Items[0].Key() {
		t.Errorf("a snapshot after the restore has %+v, want the restored data and not the replaced", m.Artifacts)
	}

	// The disk of the volumes is not mounted.
	disk := filepath.Join(c.dir, "d", "volumes")
	c.must("service", "scale", "shop", "0")
	c.await("nothing runs", func() bool { return len(c.births.alive()) == 0 })
	failOn(t, os.Rename(disk, disk+".unmounted"))
	c.must("service", "scale", "shop", "1")
	c.await("the service waits for its disk", func() bool { return strings.Contains(c.must("status"), "Mount its disk") })
}

// loseMachine kills everything that the node runs, and deletes its data directory.
func (c *cluster) loseMachine() {
	c.Helper()
	if err := c.node.Kill(); err != nil {
		c.Fatal(err)
	}
	for _, running := range []map[string]int{c.drivers(), c.births.alive()} {
		for _, pid := range running {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				c.Fatal(err)
			}
		}
	}
	c.await("nothing runs", func() bool { return len(c.births.alive()) == 0 })
	// The collector of output may still write the last lines of the instances.
	c.await("the data directory is removed", func() bool { return os.RemoveAll(filepath.Join(c.dir, "d")) == nil })
}

// volumeSnapshots returns the snapshots of the shop by name. They must not be in progress.
func (c *cluster) volumeSnapshots() map[string]core.VolumeSnapshot { return c.snapshotsOf("shop") }

func (c *cluster) snapshotsOf(service string) map[string]core.VolumeSnapshot {
	c.Helper()
	page, err := c.node.API.VolumeSnapshots(c.Context(), client.List{Service: service, Limit: 1000})
	if err != nil {
		c.Fatal(err)
	}
	found := map[string]core.VolumeSnapshot{}
	for _, s := range page.Items {
		found[s.Name] = s
	}
	return found
}
