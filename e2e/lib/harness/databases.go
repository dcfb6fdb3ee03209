package harness

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/need"
)

// RedisClient writes keys one after the other, and remembers the acknowledged ones.
type RedisClient struct {
	Address string
	Acked   atomic.Int64 // keys 1 to acked must be in the database
	Stop    chan struct{}
	Group   sync.WaitGroup
}

// AskRedis sends a command and reads the first line of the response, and for a value also the second.
func AskRedis(conn net.Conn, in *bufio.Reader, format string, args ...any) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(Patience)); err != nil {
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

// Run writes one key after the other until Stop is closed.
func (r *RedisClient) Run() {
	for {
		conn, err := net.DialTimeout("tcp", r.Address, Patience)
		for err == nil {
			select {
			case <-r.Stop:
				_ = conn.Close() // all responses have been read
				return
			default:
			}
			next := r.Acked.Load() + 1
			var answer string
			answer, err = AskRedis(conn, bufio.NewReader(conn), "SET key:%d %d", next, next)
			if err == nil && answer != "+OK" {
				err = fmt.Errorf("redis says %q", answer)
			}
			if err == nil {
				r.Acked.Store(next)
			}
		}
		if conn != nil {
			_ = conn.Close() // the connection is broken
		}
		select {
		case <-r.Stop:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// More waits until more writes have been acknowledged.
func (r *RedisClient) More(c *Cluster) {
	c.Helper()
	now := r.Acked.Load()
	c.Await("redis takes writes", func() bool { return r.Acked.Load() > now+20 })
}

// ApplyRedis deploys a Redis with a volume as the service shop. more is added to the declaration.
func (c *Cluster) ApplyRedis(more string) *RedisClient {
	c.Helper()
	return c.ApplyRedisWith(`volume "data" { path = "data" }`, more)
}

// ApplyRedisWith is ApplyRedis with another volume block.
func (c *Cluster) ApplyRedisWith(volume, more string) *RedisClient {
	need.Program(c, "redis-server")
	c.Helper()
	file := filepath.Join(c.Dir, "redis.hcl")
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
%s}`, Built.Hello, c.Births.URL, volume, c.Listen, more)
	FailOn(c.T, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
	r := &RedisClient{Address: c.Listen, Stop: make(chan struct{})}
	r.Group.Go(r.Run)
	return r
}

// Postgres is a PostgreSQL behind a route, and a client that sells: each sale is a row.
type Postgres struct {
	Port  string
	Bin   string       // the directory of its programs
	Acked atomic.Int64 // sales 1 to acked must be in the database
}

// Ask runs a query with psql, and returns its output.
func (p *Postgres) Ask(ctx context.Context, query string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", p.Port,
		"-U", "shop", "-d", "postgres", "-c", query)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// Must is like Ask, but the query must succeed.
func (p *Postgres) Must(t *testing.T, query string) string {
	t.Helper()
	out, err := p.Ask(t.Context(), query)
	if err != nil {
		t.Fatalf("%s: %v\n%s", query, err, out)
	}
	return out
}
