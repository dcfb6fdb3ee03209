package volumes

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
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// A PostgreSQL under load is moved, failed over, backed up and restored. Each step keeps all rows up to the moment that
// instar has named, and leaves a consistent database.
func TestPostgresLosesNoMoreThanWasSaid(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){
		"ext4":  func(r *harness.Replicated) { keepsItsSales(r, "ext4", "rsync") },
		"btrfs": func(r *harness.Replicated) { keepsItsSales(r, "btrfs", "btrfs") },
	})
}

func keepsItsSales(r *harness.Replicated, system, method string) {
	r.T.Log(harness.ScriptIn(r.T, "/",
		"for p in 'rsync --version' 'restic version' 'btrfs version'; do $p | sed -n 1p; done"))
	mountEverywhere(r, system)
	p := deployPostgres(r)
	home, holder := r.AwaitCopies()
	r.Says("by "+method, "status")

	// The clients use the first node, because the third one gets the volume, and then dies.
	r.At = home
	third := 3 - home - holder
	connectPostgres(r, p)

	s := startSelling(r, p)
	r.Must("volume", "move", "db", "-to", r.Names[third], "-yes")
	s.judge("move", time.Now(), time.Now())

	s = startSelling(r, p)
	r.AwaitCopies()
	s.awaitSales()
	r.Vanish(third)
	vanished := time.Now()
	r.Says("must be off", "volume", "failover", "db", "-plan")
	plan, err := r.Nodes[r.At].API.PlanVolumeFailover(r.Ctx, "db", "")
	harness.FailOn(r.T, err)
	r.Must("volume", "failover", "db", "-yes")
	r.AwaitMoveFrom(third)
	r.T.Logf("failover: the plan said %s", plan.Failover.Loss)
	lost := s.judge("failover", plan.Failover.Taken, vanished)
	if len(lost) > 0 && lost[len(lost)-1].Sent.Sub(lost[0].Answered) > plan.Failover.Loss.Std() {
		r.T.Errorf("the sales from %+v to %+v are lost, and the plan said %s", lost[0], lost[len(lost)-1], plan.LossText())
	}

	r.Must("cluster", "remove", r.Names[third], "-wait", "-yes")
	repository, password := harness.ResticPlace(r.T)
	r.Must("backup", "init", repository, "-password-file", password)
	s = startSelling(r, p)
	r.Must("backup", "create")
	backup, err := r.Nodes[r.At].API.Backup(r.Ctx, "")
	harness.FailOn(r.T, err)
	part := backup.Parts[slices.IndexFunc(backup.Parts, func(p core.BackupPart) bool { return p.IsManaged() })]

	s.awaitSales()
	r.Must("backup", "restore", "db", "-yes")
	if len(s.judge("restore", part.Taken, time.Now())) == 0 {
		r.T.Error("the sales after the backup are still there, so nothing was restored")
	}
}

// deployPostgres applies a PostgreSQL with a copy of its volume as the service db.
func deployPostgres(r *harness.Replicated) *harness.Postgres {
	servers, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(servers) == 0 {
		r.T.Fatal("no PostgreSQL is installed (Debian's package postgresql)")
	}
	p := &harness.Postgres{Bin: filepath.Dir(servers[0])}

	// The log is small, because the disks are.
	script := fmt.Sprintf("test -s data/PG_VERSION || %[1]s/initdb -D data -U shop --auth=trust --wal-segsize=1; "+
		"exec %[1]s/postgres -D data -h 127.0.0.1 -p ${port.db} -k '' -c shared_buffers=16MB -c max_wal_size=8MB", p.Bin)
	deployDatabase(r, script, "SIGINT", 5432)
	return p
}

// deployDatabase applies a script as the service db, with a copy of its volume, and a route on a port of each node.
func deployDatabase(r *harness.Replicated, script, stopSignal string, port int) {
	r.Must("apply", "-yes", r.File(fmt.Sprintf(`service "db" {
  artifact { source = %q }
  compute "process" {
    command     = ["sh", "-c", %q]
    user        = "nobody"
    stop_signal = %q
  }
  port "db" {}
  health "tcp" { failures = 100 }
  volume "data" {
    path = "data"
    %s
  }
  route "db" {
    listen   = "0.0.0.0:%d"
    protocol = "tcp"
    drain    = "1s"
  }
  rollout {
    bake = "0s"
    hold = "3m"
  }
}`, harness.Built.Hello, script, stopSignal, frequent, port)))
}

// connectPostgres leads the clients to the route of the node that gets the commands, and creates the tables.
func connectPostgres(r *harness.Replicated, p *harness.Postgres) {
	address, err := r.Hosts.Forward(r.Ctx, r.At+1, "127.0.0.1:5432")
	harness.FailOn(r.T, err)
	_, p.Port, err = net.SplitHostPort(address)
	harness.FailOn(r.T, err)

	waittest.Until(r.T, "PostgreSQL answers", func() bool {
		_, err := p.Ask(r.Ctx, "create table if not exists sales (id bigint primary key)")
		return err == nil
	})
	if out, err := command(r.Ctx, p, "pgbench", "-iq").CombinedOutput(); err != nil {
		r.T.Fatalf("pgbench -i: %v\n%s", err, out)
	}
}

// selling is the load during one step: pgbench, and a client that keeps a receipt for each sale.
type selling struct {
	*harness.Clerks
	db *harness.Postgres
}

func startSelling(r *harness.Replicated, p *harness.Postgres) selling {
	ctx, cancel := context.WithCancel(r.Ctx)
	var group sync.WaitGroup
	s := selling{&harness.Clerks{Replicated: r, Stop: func() { cancel(); group.Wait() }}, p}
	r.T.Cleanup(s.Stop)

	// The rows of earlier steps must stay, too.
	for id := range strings.FieldsSeq(p.Must(r.T, "select id from sales")) {
		s.Receipts = append(s.Receipts, harness.Receipt{Line: id})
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
	_ = command(ctx, s.db, "pgbench", "-n", "-c", "4", "-R", "100", "-T", "8").Run() // each step interrupts it
}

func (s selling) sell(ctx context.Context) {
	sent := time.Now()
	id := strconv.FormatInt(sent.UnixNano(), 10)
	if command(ctx, s.db, "psql", "-Xc", "insert into sales values ("+id+")").Run() != nil {
		return
	}

	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Receipts = append(s.Receipts, harness.Receipt{Line: id, Sent: sent, Answered: time.Now()})
}

func (s selling) awaitSales() {
	for range 10 {
		s.AwaitReceipt()
	}
}

// judge ends the load, checks the database, and returns the lost sales. Only those between two times may be lost.
func (s selling) judge(step string, from, until time.Time) (lost []harness.Receipt) {
	s.T.Helper()
	s.awaitSales()
	s.Stop()

	stored := s.db.Must(s.T, "select id from sales")
	for _, sale := range s.Receipts {
		switch {
		case strings.Contains(stored, sale.Line):
		case sale.Answered.Before(from) || sale.Sent.After(until):
			s.T.Fatalf("%s: %+v is lost, but only sales from %s until %s may be", step, sale, from, until)
		default:
			lost = append(lost, sale)
		}
	}

	check := command(s.Ctx, s.db, "pg_amcheck", "--install-missing", "--heapallindexed")
	if out, err := check.CombinedOutput(); err != nil {
		s.T.Fatalf("%s: pg_amcheck: %v\n%s", step, err, out)
	}
	transactions, isBalanced := strings.CutPrefix(s.db.Must(s.T,
		"select sum(delta) = (select sum(abalance) from pgbench_accounts), count(*) from pgbench_history"), "t|")
	if !isBalanced {
		s.T.Fatalf("%s: the accounts do not match their history: %s", step, transactions)
	}

	s.T.Logf("%s: %d of %d sales are lost; %s transactions balance", step, len(lost), len(s.Receipts), transactions)
	if len(lost) > 0 {
		s.T.Logf("%s: they were answered %s to %s after the moment that instar named", step,
			lost[0].Answered.Sub(from), lost[len(lost)-1].Answered.Sub(from))
	}
	return lost
}
