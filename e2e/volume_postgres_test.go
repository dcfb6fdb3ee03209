package e2e

import (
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

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/need"
	"github.com/instarhq/instar/e2e/soak"
)

// postgres is a PostgreSQL behind a route, and a client that sells: each sale is a row.
type postgres struct {
	port  string
	bin   string       // the directory of its programs
	acked atomic.Int64 // sales 1 to acked must be in the database
}

func (p *postgres) ask(ctx context.Context, query string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1", "-p", p.port,
		"-U", "shop", "-d", "postgres", "-c", query)
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (p *postgres) must(t *testing.T, query string) string {
	t.Helper()
	out, err := p.ask(t.Context(), query)
	if err != nil {
		t.Fatalf("%s: %v\n%s", query, err, out)
	}
	return out
}

// sell inserts rows until ctx ends. A sale without an answer is repeated.
func (p *postgres) sell(ctx context.Context) {
	for ctx.Err() == nil {
		next := p.acked.Load() + 1
		if _, err := p.ask(ctx, fmt.Sprintf("insert into sales values (%d) on conflict do nothing", next)); err == nil {
			p.acked.Store(next)
		}
	}
}

// applyPostgres deploys a PostgreSQL with the table sales as the service shop. file is its declaration.
func (c *cluster) applyPostgres() (p *postgres, file string) {
	t := c.T
	t.Helper()
	servers, err := filepath.Glob("/usr/lib/postgresql/*/bin/postgres")
	if err != nil || len(servers) == 0 {
		t.Fatalf("no PostgreSQL is installed (Debian's package postgresql): %v", err)
	}
	//nolint:lll // the lines are data
	text := fmt.Sprintf(`variable "buffers" { default = "16MB" }
service "shop" {
  artifact { source = %q }
  compute "process" {
    command = ["sh", "-c", "test -s data/PG_VERSION || %[2]s/initdb -D data -U shop --auth=trust; exec %[2]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k '' -c shared_buffers=${var.buffers}"]
    stop_signal = "SIGINT"
  }
  port "db" {}
  health "tcp" {}
  volume "data" { path = "data" }
  route "shop" {
    listen   = %[3]q
    protocol = "tcp"
    drain    = "1s"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, built.hello, filepath.Dir(servers[0]), c.listen)
	file = filepath.Join(c.dir, "postgres.hcl")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c.must("apply", "-yes", file)
	_, port, err := net.SplitHostPort(c.listen)
	if err != nil {
		t.Fatal(err)
	}
	p = &postgres{port: port, bin: filepath.Dir(servers[0])}
	c.await("PostgreSQL answers", func() bool {
		_, err := p.ask(t.Context(), "create table if not exists sales (id bigint primary key)")
		return err == nil
	})
	return p, file
}

// TestPostgresSnapshot takes a snapshot of a PostgreSQL under writes. After its restore, the database has every row
// that was acknowledged before.
func TestPostgresSnapshot(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := newCluster(t)
	p, file := c.applyPostgres()
	selling, stop := context.WithCancel(t.Context())
	defer stop()
	var group sync.WaitGroup
	group.Go(func() { p.sell(selling) })
	more := func() {
		t.Helper()
		now := p.acked.Load()
		c.await("PostgreSQL takes writes", func() bool { return p.acked.Load() > now+5 })
	}
	more()
	before := p.acked.Load()
	c.must("volume", "snapshot", "shop")
	more()
	c.must("apply", "-yes", file, "-var", "buffers=17MB")
	more()
	stop()
	group.Wait()
	p.must(t, "drop table sales") // by mistake

	var name string
	for _, s := range c.volumeSnapshots() {
		if s.State == core.VolumeSaved {
			name = s.Name
		}
	}
	c.must("volume", "restore", "shop", name, "-yes")
	if got := p.must(t, fmt.Sprintf("select count(*) from sales where id <= %d", before)); got != fmt.Sprint(before) {
		t.Errorf("%s of %d rows are there", got, before)
	}
	if got := p.must(t, "show shared_buffers"); got != "17MB" {
		t.Errorf("the restored database runs with the configuration of another revision: %s", got)
	}
	p.must(t, fmt.Sprintf("insert into sales values (%d)", time.Now().Unix()))
}

// command returns a client program of PostgreSQL that connects to the database.
func (p *postgres) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(p.bin, name),
		append(append([]string{"-h", "127.0.0.1", "-p", p.port, "-U", "shop"}, args...), "postgres")...)
}

// TestFrozenPostgresIsConsistent takes snapshots of a PostgreSQL under pgbench, which loses no connection. Each
// restored snapshot passes pg_amcheck, has the transactions from before it, and has no half of a transaction.
func TestFrozenPostgresIsConsistent(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	c := newCluster(t)
	p, _ := c.applyPostgres()
	if out, err := p.command(t.Context(), "pgbench", "-iq", "-s", "3").CombinedOutput(); err != nil {
		t.Fatalf("pgbench -i: %v\n%s", err, out)
	}
	bench := p.command(t.Context(), "pgbench", "-n", "-c", "4", "-T", "600")
	var complaints strings.Builder
	bench.Stderr = &complaints
	failOn(t, bench.Start())
	const count = "select count(*) from pgbench_history"
	committed, last := map[string]string{}, "0" // by snapshot: the transactions before it
	for range 3 {
		c.await("pgbench writes", func() bool { return p.must(t, "select ("+count+") > 200 + "+last) == "t" })
		checkpoint := p.command(t.Context(), "psql", "-Xc", "checkpoint") // writes the tables during the copy
		last = p.must(t, count)
		failOn(t, checkpoint.Start())
		s := c.takeSnapshot()
		failOn(t, checkpoint.Wait())
		if !s.Frozen {
			t.Fatalf("PostgreSQL was not frozen: %+v", s)
		}
		t.Logf("snapshot %s: frozen for %s", s.Name, s.Pause)
		committed[s.Name] = last
	}
	failOn(t, bench.Process.Kill())
	_ = bench.Wait() // it was killed
	if complaints.Len() > 0 {
		t.Errorf("pgbench was disturbed:\n%s", &complaints)
	}
	for name, before := range committed {
		c.must("volume", "restore", "shop", name, "-yes")
		c.await("PostgreSQL has recovered", func() bool { _, err := p.ask(t.Context(), count); return err == nil })
		check := p.command(t.Context(), "pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check")
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("pg_amcheck of snapshot %s: %v\n%s", name, err, out)
		}
		if got := p.must(t, "select count(*) >= "+before+", sum(delta) = (select sum(abalance) from pgbench_accounts), "+
			"sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history"); got != "t|t|t" {
			t.Errorf("snapshot %s: has all transactions, accounts balance, branches balance: %s", name, got)
		}
	}
}
