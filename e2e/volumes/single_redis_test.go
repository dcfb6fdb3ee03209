package volumes

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// TestRedisLosesNothing upgrades and rolls back a Redis during writes, while instard and the compute driver are killed.
// No acknowledged write is lost, and two servers never run at the same time.
func TestRedisLosesNothing(t *testing.T) {
	soak.Only(t)
	need.Program(t, "redis-server")
	t.Parallel()
	c := harness.NewCluster(t)
	file := filepath.Join(c.Dir, "redis.hcl")
	text := `variable "memory" { default = "64mb" }
service "shop" {
  artifact { source = "` + harness.Built.Hello + `" }
  compute "process" {
    command = ["./announce", "` + c.Births.URL +
		`", "/usr/bin/redis-server", "--bind", "127.0.0.1", "--port", "${port.redis}",
      "--dir", "data", "--appendonly", "yes", "--maxmemory", var.memory]
  }
  port "redis" {}
  health "tcp" {}
  volume "data" { path = "data" }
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
	r.Group.Go(func() {
		for {
			if alive := c.Births.Alive(); len(alive) > 1 {
				t.Errorf("at the same time run %v", alive)
				return
			}
			select {
			case <-r.Stop:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	})
	r.More(c)
	c.Must("apply", "-yes", file, "-var", "memory=65mb")
	r.More(c)

	if _, err := c.Node.API.Rollback(t.Context(), client.Write{}, "shop", 1); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, c.Node.Kill())
	harness.FailOn(t, c.Node.Start(t.Context()))
	c.Await("the rollback ends", func() bool { return c.Rollout().Phase.Over() })
	r.More(c)

	if _, err := c.Node.API.Restart(t.Context(), client.Write{}, "shop"); err != nil {
		t.Fatal(err)
	}
	harness.FailOn(t, syscall.Kill(c.DriverPid("compute_process_local"), syscall.SIGKILL))
	r.More(c)
	for id, pid := range c.Births.Alive() {
		t.Logf("killing %s", id)
		harness.FailOn(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	r.More(c)
	close(r.Stop)
	r.Group.Wait()
	c.Await("the rollout ends", func() bool { return c.Rollout().Phase.Over() })
	if rollout := c.Rollout(); rollout.Phase != core.RolloutSucceeded || rollout.To != 1 {
		t.Errorf("the rollback is %s: %+v", rollout.Phase, rollout.Failure)
	}
	acked := r.Acked.Load()
	if lost := lost(t, r); lost > 0 {
		t.Errorf("%d of %d acknowledged writes are lost", lost, acked)
	}
	t.Logf("%d writes, %d instances", acked, len(c.Births.Counts()))

	c.Must("service", "delete", "shop", "-yes", "-wait")
	if out := c.Must("volume", "list"); !strings.Contains(out, "shop/data") {
		t.Errorf("the volume has gone with its service:\n%s", out)
	}
	c.Must("volume", "remove", "shop/data", "-yes")
	dir := filepath.Join(c.Node.DataDir(), "volumes", "shop", "data", "1")
	c.Await("the data is deleted", func() bool {
		_, err := os.Stat(dir)
		return os.IsNotExist(err)
	})
}

// lost returns the number of acknowledged keys that are missing.
func lost(t *testing.T, r *harness.RedisClient) int {
	t.Helper()
	return missing(t, r, r.Acked.Load())
}

// missing returns how many of the keys up to last are not in the database.
func missing(t *testing.T, r *harness.RedisClient, last int64) int {
	t.Helper()
	conn, err := net.DialTimeout("tcp", r.Address, harness.Patience)
	harness.FailOn(t, err)
	defer func() { _ = conn.Close() }() // only read
	in, lost := bufio.NewReader(conn), 0
	for key := int64(1); key <= last; key++ {
		value, err := harness.AskRedis(conn, in, "GET key:%d", key)
		harness.FailOn(t, err)
		if value != fmt.Sprint(key) {
			lost++
		}
	}
	return lost
}
