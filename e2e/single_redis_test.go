package e2e

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// redisClient writes keys one after the other, and remembers the acknowledged ones.
type redisClient struct {
	address string
	acked   atomic.Int64 // keys 1 to acked must be in the database
	stop    chan struct{}
	group   sync.WaitGroup
}

// ask sends a command and reads the first line of the response, and for a value also the second.
func ask(conn net.Conn, in *bufio.Reader, format string, args ...any) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(patience)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(conn, format+"\r\n", args...); err != nil {
		return "", err
	}
	line, err := in.ReadString('\n')
	if strings.HasPrefix(line, "$") && !strings.HasPrefix(line, "$-") && err == nil {
		line, err = in.ReadString('\n')
	}
	return strings.TrimSpace(line), err
}

func (r *redisClient) run() {
	for {
		conn, err := net.DialTimeout("tcp", r.address, patience)
		for err == nil {
			select {
			case <-r.stop:
				_ = conn.Close() // all responses have been read
				return
			default:
			}
			next := r.acked.Load() + 1
			var answer string
			answer, err = ask(conn, bufio.NewReader(conn), "SET key:%d %d", next, next)
			if err == nil && answer != "+OK" {
				err = fmt.Errorf("redis says %q", answer)
			}
			if err == nil {
				r.acked.Store(next)
			}
		}
		if conn != nil {
			_ = conn.Close() // the connection is broken
		}
		select {
		case <-r.stop:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// more waits until more writes have been acknowledged.
func (r *redisClient) more(c *cluster) {
	c.Helper()
	now := r.acked.Load()
	c.await("redis takes writes", func() bool { return r.acked.Load() > now+20 })
}

// TestRedisLosesNothing upgrades and rolls back a Redis during writes, while instard and the compute driver are killed.
// No acknowledged write is lost, and two servers never run at the same time.
func TestRedisLosesNothing(t *testing.T) {
	soak.Only(t)
	need.Program(t, "redis-server")
	t.Parallel()
	c := newCluster(t)
	file := filepath.Join(c.dir, "redis.hcl")
	text := `variable "memory" { default = "64mb" }
service "shop" {
  artifact { source = "` + built.hello + `" }
  compute "process" {
    command = ["./announce", "` + c.births.url +
		`", "/usr/bin/redis-server", "--bind", "127.0.0.1", "--port", "${port.redis}",
      "--dir", "data", "--appendonly", "yes", "--maxmemory", var.memory]
  }
  port "redis" {}
  health "tcp" {}
  volume "data" { path = "data" }
  route "shop" {
    listen   = "` + c.listen + `"
    protocol = "tcp"
    drain    = "200ms"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c.must("apply", "-yes", file)
	r := &redisClient{address: c.listen, stop: make(chan struct{})}
	r.group.Go(r.run)
	r.group.Go(func() {
		for {
			if alive := c.births.alive(); len(alive) > 1 {
				t.Errorf("at the same time run %v", alive)
				return
			}
			select {
			case <-r.stop:
				return
			case <-time.After(2 * time.Millisecond):
			}
		}
	})
	r.more(c)
	c.must("apply", "-yes", file, "-var", "memory=65mb")
	r.more(c)

	if _, err := c.node.API.Rollback(t.Context(), client.Write{}, "shop", 1); err != nil {
		t.Fatal(err)
	}
	if err := c.node.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := c.node.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.await("the rollback ends", func() bool { return c.rollout().Phase.Over() })
	r.more(c)

	if _, err := c.node.API.Restart(t.Context(), client.Write{}, "shop"); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(c.driverPid("compute_process_local"), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	r.more(c)
	for id, pid := range c.births.alive() {
		t.Logf("killing %s", id)
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
	r.more(c)
	close(r.stop)
	r.group.Wait()
	c.await("the rollout ends", func() bool { return c.rollout().Phase.Over() })
	if rollout := c.rollout(); rollout.Phase != core.RolloutSucceeded || rollout.To != 1 {
		t.Errorf("the rollback is %s: %+v", rollout.Phase, rollout.Failure)
	}
	acked := r.acked.Load()
	if lost := r.lost(t); lost > 0 {
		t.Errorf("%d of %d acknowledged writes are lost", lost, acked)
	}
	t.Logf("%d writes, %d instances", acked, len(c.births.counts()))

	c.must("service", "delete", "shop", "-yes", "-wait")
	if out := c.must("volume", "list"); !strings.Contains(out, "shop/data") {
		t.Errorf("the volume has gone with its service:\n%s", out)
	}
	c.must("volume", "remove", "shop/data", "-yes")
	dir := filepath.Join(c.node.DataDir(), "volumes", "shop", "data", "1")
	c.await("the data is deleted", func() bool {
		_, err := os.Stat(dir)
		return os.IsNotExist(err)
	})
}

// lost returns the number of acknowledged keys that are missing.
func (r *redisClient) lost(t *testing.T) int {
	t.Helper()
	return r.missing(t, r.acked.Load())
}

// missing returns how many of the keys up to last are not in the database.
func (r *redisClient) missing(t *testing.T, last int64) int {
	t.Helper()
	conn, err := net.DialTimeout("tcp", r.address, patience)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // only read
	in, lost := bufio.NewReader(conn), 0
	for key := int64(1); key <= last; key++ {
		value, err := ask(conn, in, "GET key:%d", key)
		if err != nil {
			t.Fatal(err)
		}
		if value != fmt.Sprint(key) {
			lost++
		}
	}
	return lost
}
