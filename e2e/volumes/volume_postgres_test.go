package volumes

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// sell inserts rows until ctx ends. A sale without an answer is repeated.
func sell(ctx context.Context, p *harness.Postgres) {
	for ctx.Err() == nil {
		next := p.Acked.Load() + 1
		if _, err := p.Ask(ctx, fmt.Sprintf("insert into sales values (%d) on conflict do nothing", next)); err == nil {
			p.Acked.Store(next)
		}
	}
}

// applyPostgres deploys a PostgreSQL with the table sales as the service shop. file is its declaration.
func applyPostgres(c *harness.Cluster) (p *harness.Postgres, file string) {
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
}`, harness.Built.Hello, filepath.Dir(servers[0]), c.Listen)
	file = filepath.Join(c.Dir, "postgres.hcl")
	harness.FailOn(t, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
	_, port, err := net.SplitHostPort(c.Listen)
	harness.FailOn(t, err)
	p = &harness.Postgres{Port: port, Bin: filepath.Dir(servers[0])}
	c.Await("PostgreSQL answers", func() bool {
		_, err := p.Ask(t.Context(), "create table if not exists sales (id bigint primary key)")
		return err == nil
	})
	return p, file
}

// TestPostgresSnapshot takes a snapshot of a PostgreSQL under writes. After its restore, the database has every row
// that was acknowledged before.
func TestPostgresSnapshot(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	p, file := applyPostgres(c)
	selling, stop := context.WithCancel(t.Context())
	defer stop()
	var group sync.WaitGroup
	group.Go(func() { sell(selling, p) })
	more := func() {
		t.Helper()
		now := p.Acked.Load()
		c.Await("PostgreSQL takes writes", func() bool { return p.Acked.Load() > now+5 })
	}
	more()
	before := p.Acked.Load()
	c.Must("volume", "snapshot", "shop")
	more()
	c.Must("apply", "-yes", file, "-var", "buffers=17MB")
	more()
	stop()
	group.Wait()
	p.Must(t, "drop table sales") // by mistake

	var name string
	for _, s := range c.VolumeSnapshots() {
		if s.State == core.VolumeSaved {
			name = s.Name
		}
	}
	c.Must("volume", "restore", "shop", name, "-yes")
	if got := p.Must(t, fmt.Sprintf("select count(*) from sales where id <= %d", before)); got != fmt.Sprint(before) {
		t.Errorf("%s of %d rows are there", got, before)
	}
	if got := p.Must(t, "show shared_buffers"); got != "17MB" {
		t.Errorf("the restored database runs with the configuration of another revision: %s", got)
	}
	p.Must(t, fmt.Sprintf("insert into sales values (%d)", time.Now().Unix()))
}

// command returns a client program of PostgreSQL that connects to the database.
func command(ctx context.Context, p *harness.Postgres, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(p.Bin, name),
		append(append([]string{"-h", "127.0.0.1", "-p", p.Port, "-U", "shop"}, args...), "postgres")...)
}

// TestFrozenPostgresIsConsistent takes snapshots of a PostgreSQL under pgbench, which loses no connection. Each
// restored snapshot passes pg_amcheck, has the transactions from before it, and has no half of a transaction.
func TestFrozenPostgresIsConsistent(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	t.Parallel()
	c := harness.NewCluster(t)
	p, _ := applyPostgres(c)
	if out, err := command(t.Context(), p, "pgbench", "-iq", "-s", "3").CombinedOutput(); err != nil {
		t.Fatalf("pgbench -i: %v\n%s", err, out)
	}
	bench := command(t.Context(), p, "pgbench", "-n", "-c", "4", "-T", "600")
	var complaints strings.Builder
	bench.Stderr = &complaints
	harness.FailOn(t, bench.Start())
	const count = "select count(*) from pgbench_history"
	committed, last := map[string]string{}, "0" // by snapshot: the transactions before it
	for range 3 {
		c.Await("pgbench writes", func() bool { return p.Must(t, "select ("+count+") > 200 + "+last) == "t" })
		checkpoint := command(t.Context(), p, "psql", "-Xc", "checkpoint") // writes the tables during the copy
		last = p.Must(t, count)
		harness.FailOn(t, checkpoint.Start())
		s := takeSnapshot(c)
		harness.FailOn(t, checkpoint.Wait())
		if !s.Frozen {
			t.Fatalf("PostgreSQL was not frozen: %+v", s)
		}
		t.Logf("snapshot %s: frozen for %s", s.Name, s.Pause)
		committed[s.Name] = last
	}
	harness.FailOn(t, bench.Process.Kill())
	_ = bench.Wait() // it was killed
	if complaints.Len() > 0 {
		t.Errorf("pgbench was disturbed:\n%s", &complaints)
	}
	for name, before := range committed {
		c.Must("volume", "restore", "shop", name, "-yes")
		c.Await("PostgreSQL has recovered", func() bool { _, err := p.Ask(t.Context(), count); return err == nil })
		check := command(t.Context(), p, "pg_amcheck", "--install-missing", "--heapallindexed", "--parent-check")
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("pg_amcheck of snapshot %s: %v\n%s", name, err, out)
		}
		if got := p.Must(t, "select count(*) >= "+before+", sum(delta) = (select sum(abalance) from pgbench_accounts), "+
			"sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history"); got != "t|t|t" {
			t.Errorf("snapshot %s: has all transactions, accounts balance, branches balance: %s", name, got)
		}
	}
}
