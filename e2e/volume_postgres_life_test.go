package e2e

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// A PostgreSQL under load is moved, failed over, backed up and restored. Each step keeps all rows up to the moment that
// instar has named, and leaves a consistent database.
func TestPostgresLosesNoMoreThanWasSaid(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	sideBySide(t, map[string]func(*replicated){
		"ext4":  func(r *replicated) { keepsItsSales(r, "ext4", "rsync") },
		"btrfs": func(r *replicated) { keepsItsSales(r, "btrfs", "btrfs") },
	})
}

func keepsItsSales(r *replicated, system, method string) {
	r.t.Log(scriptIn(r.t, "/", "for p in 'rsync --version' 'restic version' 'btrfs version'; do $p | sed -n 1p; done"))
	r.mountEverywhere(system)
	p := r.deployPostgres()
	home, holder := r.awaitCopies()
	r.says("by "+method, "status")

	// The clients use the first node, because the third one gets the volume, and then dies.
	r.at = home
	third := 3 - home - holder
	r.connectPostgres(p)

	s := r.startSelling(p)
	r.must("volume", "move", "db", "-to", r.Names[third], "-yes")
	s.judge("move", time.Now(), time.Now())

	s = r.startSelling(p)
	r.awaitCopies()
	s.awaitSales()
	r.vanish(third)
	vanished := time.Now()
	r.says("must be off", "volume", "failover", "db", "-plan")
	plan, err := r.Nodes[r.at].API.PlanVolumeFailover(r.ctx, "db", "")
	failOn(r.t, err)
	r.must("volume", "failover", "db", "-yes")
	r.awaitMoveFrom(third)
	r.t.Logf("failover: the plan said %s", plan.Failover.Loss)
	lost := s.judge("failover", plan.Failover.Taken, vanished)
	if len(lost) > 0 && lost[len(lost)-1].sent.Sub(lost[0].answered) > plan.Failover.Loss.Std() {
		r.t.Errorf("the sales from %+v to %+v are lost, and the plan said %s", lost[0], lost[len(lost)-1], plan.LossText())
	}

	r.must("cluster", "remove", r.Names[third], "-wait", "-yes")
	repository, password := resticPlace(r.t)
	r.must("backup", "init", repository, "-password-file", password)
	s = r.startSelling(p)
	r.must("backup", "create")
	backup, err := r.Nodes[r.at].API.Backup(r.ctx, "")
	failOn(r.t, err)
	part := backup.Parts[slices.IndexFunc(backup.Parts, func(p core.BackupPart) bool { return p.IsManaged() })]

	s.awaitSales()
	r.must("backup", "restore", "db", "-yes")
	if len(s.judge("restore", part.Taken, time.Now())) == 0 {
		r.t.Error("the sales after the backup are still there, so nothing was restored")
	}
}

// deployPostgres applies a PostgreSQL with a copy of its volume as the service db.
func (r *replicated) deployPostgres() *postgres {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		r.t.Fatal("no PostgreSQL is installed (Debian's package postgresql)")
	}
	p := &postgres{bin: filepath.Dir(servers[0])}

	// The log is small, because the disks are.
	script := fmt.Sprintf("test -s data/PG_VERSION || %[1]s/initdb -D data -U shop --auth=trust --wal-segsize=1; "+
		"exec %[1]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k '' -c shared_buffers=16MB -c max_wal_size=8MB", p.bin)
	r.must("apply", "-yes", r.file(fmt.Sprintf(`service "db" {
  artifact { source = %q }
  compute "process" {
    command     = ["sh", "-c", %q]
    user        = "nobody"
    stop_signal = "SIGINT"
  }
  port "db" {}
  health "tcp" { failures = 100 }
  volume "data" {
    path = "data"
    %s
  }
  route "db" {
    listen   = "0.0.0.0:5432"
    protocol = "tcp"
    drain    = "1s"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, built.hello, script, frequent)))
	return p
}

// connectPostgres leads the clients to the route of the node that gets the commands, and creates the tables.
func (r *replicated) connectPostgres(p *postgres) {
	address, err := r.hosts.Forward(r.ctx, r.at+1, "127.0.0.1:5432")
	failOn(r.t, err)
	_, p.port, err = net.SplitHostPort(address)
	failOn(r.t, err)

	waittest.Until(r.t, "PostgreSQL answers", func() bool {
		_, err := p.ask(r.ctx, "create table if not exists sales (id bigint primary key)")
		return err == nil
	})
	if out, err := p.command(r.ctx, "pgbench", "-iq").CombinedOutput(); err != nil {
		r.t.Fatalf("pgbench -i: %v\n%s", err, out)
	}
}

// selling is the load during one step: pgbench, and a client that keeps a receipt for each sale.
type selling struct {
	*clerks
	db *postgres
}

func (r *replicated) startSelling(p *postgres) selling {
	ctx, cancel := context.WithCancel(r.ctx)
	var group sync.WaitGroup
	s := selling{&clerks{replicated: r, stop: func() { cancel(); group.Wait() }}, p}
	r.t.Cleanup(s.stop)

	// The rows of earlier steps must stay, too.
	for id := range strings.FieldsSeq(p.must(r.t, "select id from sales")) {
		s.receipts = append(s.receipts, receipt{line: id})
	}

	// A connection to a dead node hangs, so each attempt has a limit.
	repeat := func(attempt func(context.Context)) {
		for retry.Pause(ctx, 100*time.Millisecond) == nil {
			limited, cancel := context.WithTimeout(ctx, 10*time.Second)
			attempt(limited)
			cancel()
		}
	}
	group.Go(func() { repeat(s.sell) })
	group.Go(func() { repeat(s.bench) })
	s.awaitSales()
	return s
}

func (s selling) bench(ctx context.Context) {
	_ = s.db.command(ctx, "pgbench", "-n", "-c", "4", "-R", "100", "-T", "8").Run() // each step interrupts it
}

func (s selling) sell(ctx context.Context) {
	sent := time.Now()
	id := strconv.FormatInt(sent.UnixNano(), 10)
	if s.db.command(ctx, "psql", "-Xc", "insert into sales values ("+id+")").Run() != nil {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.receipts = append(s.receipts, receipt{line: id, sent: sent, answered: time.Now()})
}

func (s selling) awaitSales() {
	for range 10 {
		s.awaitReceipt()
	}
}

// judge ends the load, checks the database, and returns the lost sales. Only those between two times may be lost.
func (s selling) judge(step string, from, until time.Time) (lost []receipt) {
	s.t.Helper()
	s.awaitSales()
	s.stop()

	stored := s.db.must(s.t, "select id from sales")
	for _, sale := range s.receipts {
		switch {
		case strings.Contains(stored, sale.line):
		case sale.answered.Before(from) || sale.sent.After(until):
			s.t.Fatalf("%s: %+v is lost, but only sales from %s until %s may be", step, sale, from, until)
		default:
			lost = append(lost, sale)
		}
	}

	check := s.db.command(s.ctx, "pg_amcheck", "--install-missing", "--heapallindexed")
	if out, err := check.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: pg_amcheck: %v\n%s", step, err, out)
	}
	transactions, isBalanced := strings.CutPrefix(s.db.must(s.t,
		"select sum(delta) = (select sum(abalance) from pgbench_accounts), count(*) from pgbench_history"), "t|")
	if !isBalanced {
		s.t.Fatalf("%s: the accounts do not match their history: %s", step, transactions)
	}

	s.t.Logf("%s: %d of %d sales are lost; %s transactions balance", step, len(lost), len(s.receipts), transactions)
	if len(lost) > 0 {
		s.t.Logf("%s: they were answered %s to %s after the moment that instar named", step,
			lost[0].answered.Sub(from), lost[len(lost)-1].answered.Sub(from))
	}
	return lost
}
