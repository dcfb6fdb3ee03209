package volumes

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// has reports whether a key is in the database.
func has(t *testing.T, r *harness.RedisClient, key int64) bool {
	t.Helper()
	conn, err := net.DialTimeout("tcp", r.Address, harness.Patience)
	harness.FailOn(t, err)
	defer func() { _ = conn.Close() }() // nothing was written
	value, err := harness.AskRedis(conn, bufio.NewReader(conn), "GET key:%d", key)
	harness.FailOn(t, err)
	return value == fmt.Sprint(key)
}

// TestDataComesBackWithARollback upgrades a Redis under writes to a version that destroys its data. Every write that
// was acknowledged before comes back with the rollback, and what came after it is kept as a snapshot, which can be
// restored while instard is killed.
func TestDataComesBackWithARollback(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	file := filepath.Join(c.Dir, "redis.hcl")
	//nolint:lll // the lines are data
	text := `variable "first" { default = "true" }
service "shop" {
  artifact { source = "` + harness.Built.Hello + `" }
  compute "process" {
    command = ["sh", "-c", "${var.first}; exec redis-server --bind 127.0.0.1 --port ${port.redis} --dir data --appendonly yes"]
  }
  port "redis" {}
  health "tcp" {}
  volume "data" {
    path     = "data"
    snapshot = true
  }
  route "shop" {
    listen   = "` + c.Listen + `"
    protocol = "tcp"
    drain    = "200ms"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
	r := &harness.RedisClient{Address: c.Listen, Stop: make(chan struct{})}
	r.Group.Go(r.Run)
	r.More(c)
	if out := c.Must("apply", "-yes", file, "-var", "first=rm -r data/*"); !strings.Contains(out,
		"a snapshot is taken before the new revision starts") {
		t.Errorf("the plan does not tell of the snapshot:\n%s", out)
	}
	r.More(c)
	close(r.Stop)
	r.Group.Wait()
	first := int64(1) // that the second revision has
	for !has(t, r, first) {
		first++
	}
	if first < 20 {
		t.Fatalf("the data is not destroyed: key %d is there", first)
	}

	c.Must("rollback", "shop", "-restore-data")
	for key := int64(1); key < first; key++ {
		if !has(t, r, key) {
			t.Fatalf("key %d of %d is lost", key, first-1)
		}
	}
	if has(t, r, first+1) { // the first revision may have written first, too, if its answer was lost
		t.Error("the data of the second revision is still there")
	}

	restore, err := c.Node.API.RestoreVolumes(t.Context(), client.Write{}, "shop", "r3", nil)
	harness.FailOn(t, err)
	harness.FailOn(t, c.Node.Kill())
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Await("the data is put back", func() bool {
		now, err := c.Node.API.VolumeRestore(t.Context(), "shop")
		if err == nil && now.State == core.VolumeFailed {
			t.Fatal(now.Failure)
		}
		return err == nil && now.Name == restore.Name && now.State == core.VolumeRestored
	})
	if !has(t, r, first) || has(t, r, first-1) {
		t.Error("the data is not that of the second revision")
	}
	if out := c.Must("volume", "snapshot", "list", "shop"); strings.Count(out, "saved") != 3 {
		t.Errorf("r2, r3, and what the restore has replaced must exist:\n%s", out)
	}
	c.Must("volume", "snapshot", "remove", "shop", "r2", "-yes")
	c.Await("the snapshot is deleted", func() bool {
		_, err := os.Stat(filepath.Join(c.Node.DataDir(), "volumes", ".snapshots", "shop", "r2"))
		return os.IsNotExist(err)
	})
}

// TestSnapshotsOfADeletedService applies a service again whose snapshots are still there. Its rollouts have the same
// numbers as before, but take and restore their own snapshots.
func TestSnapshotsOfADeletedService(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	file := filepath.Join(c.Dir, "shop.hcl")
	harness.FailOn(t, os.WriteFile(file, fmt.Appendf(nil, `variable "word" {}
service "shop" {
  artifact { source = %q }
  compute "process" { command = ["sh", "-c", "echo ${var.word} >> data/words; exec ./hello 127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" {}
  volume "data" {
    path     = "data"
    snapshot = true
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, harness.Built.Hello), 0o600))
	for _, word := range []string{"first", "second"} {
		c.Must("apply", "-yes", file, "-var", "word="+word)
		c.Must("apply", "-yes", file, "-var", "word=damage")
		c.Must("rollback", "shop", "-restore-data")
		c.Must("service", "delete", "shop", "-yes", "-wait")
	}
	words, err := os.ReadFile(filepath.Join(c.Node.DataDir(), "volumes/shop/data/1/words"))
	if want := "first\nfirst\nsecond\nsecond\n"; err != nil || string(words) != want {
		t.Errorf("the volume has %q, want %q; error %v", words, want, err)
	}
	if snapshots := c.VolumeSnapshots(); len(snapshots) != 4 {
		t.Errorf("want two snapshots of each service: %+v", snapshots)
	}
}
