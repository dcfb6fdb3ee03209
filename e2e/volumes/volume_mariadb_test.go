package volumes

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/volumedir/volumedirtest"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/retry"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// InnoDB writes asynchronously and with O_DIRECT, so on a slow disk its files change long after their times.
func TestMariaDBMovesOnSlowDisks(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	harness.SideBySide(t, map[string]func(*harness.Replicated){"ext4": movesMariaDB})
}

func movesMariaDB(r *harness.Replicated) {
	mountEverywhere(r, "ext4")
	db := deployMariaDB(r)
	r.AwaitCopies()
	for i := range r.Names {
		volumedirtest.Throttle(r.T, os.Getpid(), r.Volumes(i, ""), 10<<20)
	}

	ctx, cancel := context.WithCancel(r.Ctx)
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	load.Go(func() { db.sell(ctx) })

	for i := range 5 {
		home, to := r.AwaitCopies()
		if i == 2 { // the node without a copy
			to = 3 - home - to
		}
		db.awaitSales()
		r.T.Log(r.Must("volume", "move", "db", "-to", r.Names[to], "-yes"))
		db.awaitSales()
		db.judge()
	}
}

// mariaDB is the service db, as its clients see it.
type mariaDB struct {
	*harness.Replicated
	port  string
	acked atomic.Int64 // all rows up to this id
}

func deployMariaDB(r *harness.Replicated) *mariaDB {
	// The small pool makes it write tables all the time.
	const options = "--no-defaults --datadir=$PWD/data/db --tmpdir=$PWD/data --innodb-log-file-size=8M " +
		"--innodb-buffer-pool-size=8M --innodb-flush-method=O_DIRECT --innodb-use-native-aio --skip-name-resolve"
	script := fmt.Sprintf("test -d data/db/mysql || mariadb-install-db %[1]s --auth-root-authentication-method=normal; "+
		"exec %[2]s %[1]s --socket= --bind-address=127.0.0.1 --port=${port.db}", options, need.Program(r.T, "mariadbd"))
	deployDatabase(r, script, "SIGTERM", 3306)

	db := &mariaDB{Replicated: r}
	address, err := r.Hosts.Forward(r.Ctx, r.At+1, "127.0.0.1:3306")
	harness.FailOn(r.T, err)
	_, db.port, err = net.SplitHostPort(address)
	harness.FailOn(r.T, err)

	db.must("mariadb", "-e", "create table sales (id bigint primary key, sum binary(64), note blob, edits int, key (sum))")
	r.T.Log(db.must("mariadb", "-e", "select @@version, @@innodb_use_native_aio, @@innodb_flush_method"))
	return db
}

func (db *mariaDB) run(ctx context.Context, program string, args ...string) (string, error) {
	connection := []string{"--no-defaults", "-h", "127.0.0.1", "-P", db.port, "-u", "root"}
	out, err := exec.CommandContext(ctx, program, slices.Concat(connection, args, []string{"test"})...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (db *mariaDB) must(program string, args ...string) string {
	db.T.Helper()
	out, err := db.run(db.Ctx, program, args...)
	if err != nil {
		db.T.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return out
}

// sell adds rows and changes old ones, until ctx ends. A batch without an answer is repeated.
func (db *mariaDB) sell(ctx context.Context) {
	const batch = 20
	for retry.Pause(ctx, 50*time.Millisecond) == nil {
		last := db.acked.Load()
		_, err := db.run(ctx, "mariadb", "-e", fmt.Sprintf(`
			insert ignore into sales select seq, sha2(seq, 256), repeat(md5(seq), 10), 0 from seq_%d_to_%d;
			update sales set edits = edits + 1 where sum > sha2(%[1]d, 256) order by sum limit 10`, last+1, last+batch))
		if err == nil {
			db.acked.Add(batch)
		}
	}
}

func (db *mariaDB) awaitSales() {
	before := db.acked.Load()
	waittest.Until(db.T, "MariaDB takes writes", func() bool { return db.acked.Load() > before+200 })
}

func (db *mariaDB) judge() {
	acked := fmt.Sprint(db.acked.Load())
	got := db.must("mariadb", "-Ne",
		"select count(*) from sales where sum = sha2(id, 256) and note = repeat(md5(id), 10) and id <= "+acked)
	if got != acked {
		db.T.Fatalf("%s of %s acknowledged rows are there", got, acked)
	}

	checked := db.must("mariadb-check", "--extended", "--databases", "mysql")
	for line := range strings.SplitSeq(checked, "\n") {
		if !strings.HasSuffix(line, " OK") || !strings.Contains(checked, "test.sales") {
			db.T.Fatalf("mariadb-check says:\n%s", checked)
		}
	}
	db.T.Logf("all %s rows are there", acked)
}
