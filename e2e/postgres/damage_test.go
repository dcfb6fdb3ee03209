package postgres

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// ledger is a database without instar whose archive is a directory. The spare machine recovers from it.
type ledger struct {
	*site
	dir     string
	members patroni.Roles
	began   []time.Time // of the insert of each row; it was acknowledged before the next one began
}

func (l *ledger) step(name string, run func()) {
	outer := l.site
	outer.step(name, func(s *site) {
		l.site = s
		defer func() { l.site = outer }()
		run()
	})
}

func (l *ledger) try(member, script string) (string, error) {
	out, err := l.RunBare(l.Context(), l.machineOf(member), script)
	l.Logf("%s %s $ %s\n%s", time.Now().Format(time.TimeOnly), member, script, out)
	return out, err
}

func (l *ledger) run(member, script string) string {
	l.Helper()
	out, err := l.try(member, script)
	if err != nil {
		l.Fatalf("%s has failed", script)
	}
	return out
}

func (l *ledger) wantError(member, script string, texts ...string) {
	l.Helper()
	out, err := l.try(member, script)
	if err == nil {
		l.Errorf("%s has succeeded", script)
	}
	l.wantWords(out, texts...)
}

func (l *ledger) writeRow() {
	l.began = append(l.began, time.Now())
	l.query(fmt.Sprintf("insert into orders values (%d)", len(l.began)))
}

// writeSegments writes rows, each into a segment of its own.
func (l *ledger) writeSegments(count int) {
	for range count {
		l.writeRow()
		l.asSuperuser("select pg_switch_wal()")
	}
}

// recoverScript runs the start of a new ensemble's first member up to Patroni, and then lists the rows.
const recoverScript = `rm -rf data/*; export INSTAR_SERVICE=new$(date +%%s%%N)-1 RECOVERY='pg %s'
	python3 -c 'import member, start; member.main(start.prepare)'
	echo "select 'rows:' || count(*) || ':' || coalesce(max(number), 0) || '.' from orders" |
		postgres --single -D data/pg --config_file=/dev/null app`

func (l *ledger) recoverTo(to string) (string, error) {
	return l.try("pg-4", fmt.Sprintf(recoverScript, to))
}

// wantRowsOf wants exactly the rows that were committed up to a time.
func (l *ledger) wantRowsOf(out string, at time.Time) {
	l.Helper()
	count := 0
	for count < len(l.began) && l.began[count].Before(at) {
		count++
	}
	l.wantWords(out, fmt.Sprintf("rows:%d:%[1]d.", count), "these databases open: app", "the last commit was")
}

var reachable = regexp.MustCompile(`A recovery reaches to = "(.*?)"`)

// wantWholeOrTime wants all rows, or a failure with a time to which a recovery then succeeds.
func (l *ledger) wantWholeOrTime() {
	out, err := l.recoverTo("latest")
	if err == nil {
		l.wantRowsOf(out, time.Now())
		return
	}

	match := reachable.FindStringSubmatch(out)
	if match == nil {
		l.Fatal("the failure names no time")
	}
	at, err := time.Parse(time.RFC3339Nano, match[1])
	l.must(err)
	out, _ = l.recoverTo(match[1])
	l.wantRowsOf(out, at)
}

// files returns those of the archive that match a pattern.
func (l *ledger) files(pattern string) []string {
	found, err := filepath.Glob(filepath.Join(l.dir, pattern))
	if len(found) == 0 {
		l.Fatalf("the archive has no %s: %v", pattern, err)
	}
	return found
}

// harm damages a file until the end of the step.
func (l *ledger) harm(file, how string, random *rand.Rand) {
	l.Log(how, file)
	data, err := os.ReadFile(file)
	l.must(err)
	kept := filepath.Join(l.dir, "kept")
	l.must(os.Rename(file, kept))
	l.Cleanup(func() { l.must(os.Rename(kept, file)) })

	switch how {
	case "flip":
		data[random.IntN(len(data))] ^= 0x10
		l.must(os.WriteFile(file, data, 0o644))
	case "cut":
		l.must(os.WriteFile(file, data[:random.IntN(len(data))], 0o644))
	}
}

// openLedger makes two base backups, the second with settings for a maintenance. Two switchovers follow.
func openLedger(t *testing.T) *ledger {
	l := &ledger{site: openBareSite(t)}
	l.dir = l.archiveFolder("nobody")
	l.must(l.WriteSecret("archive.conf", "repo1-retention-full=14\nrepo1-cipher-pass=sesame\nrepo1-path="+l.dir+"\n"))
	l.must(l.DeployWithArchive(t.Context()))
	l.members = l.roles()
	l.writeSegments(1)

	l.run(l.members.Other, `sh patroni.sh patronictl pause --wait
		psql -h `+l.members.Primary+` -c 'alter system set default_transaction_read_only = on'
		python3 archive.py full-backup
		psql -h `+l.members.Primary+` -c 'alter system reset all'
		sh patroni.sh patronictl resume --wait
		sh set.sh max_connections 120`)
	l.members = l.roles()
	for range 2 {
		l.writeSegments(2)
		l.must(l.Switchover(t.Context(), l.members))
		l.members = l.roles()
	}
	l.writeSegments(2)
	l.run(l.members.Primary, "python3 archive.py check")
	return l
}

func TestRecoveryIsWholeOrSaysSo(t *testing.T) {
	soak.Only(t)
	l := openLedger(t)

	l.step("stale settings", func() {
		out, _ := l.recoverTo("latest")
		l.wantRowsOf(out, time.Now())
		l.wantWords(out, "max_connections = 120", "not taken over: default_transaction_read_only = on, pause = true")
		l.run("pg-4", "grep -x \"max_connections = '120'\" data/pg/postgresql.conf; ! grep read_only data/pg/*.auto.conf")
		l.wantWords(l.run(l.members.Other, "python3 recovery.py"), "these databases open: app", "the last commit was at")
	})
	l.step("refusals", l.refusals)
	l.step("a missing history", func() {
		histories := l.files("archive/pg_1/*/*.history")
		l.harm(histories[len(histories)-1], "remove", nil)
		l.wantError(l.members.Primary, "python3 archive.py check", ".history is missing", "A recovery reaches to")
		l.wantError(l.members.Other, "python3 recovery.py", ".history is missing", "A recovery reaches to")
		l.wantWholeOrTime()
	})
	l.step("a damaged history", func() {
		histories := l.files("archive/pg_1/*/*.history")
		l.harm(histories[len(histories)-1], "flip", rand.New(rand.NewPCG(1, 1)))
		l.wantWholeOrTime()
	})
	l.harmAtRandom()
	l.step("a missing last segment", func() {
		l.writeRow()
		l.archiveSegment()
		segments := l.files("archive/pg_1/*/*/*.zst")
		l.harm(segments[len(segments)-1], "remove", nil)
		l.wantWholeOrTime()
	})
	l.step("bad pages", l.badPages)
	l.step("a dropped database", func() {
		l.writeSegments(1)
		before := time.Now()
		l.run(l.members.Primary, "psql -h pg-$HOST -c 'drop database app with (force)' -c 'select pg_switch_wal()'")
		out, _ := l.recoverTo(before.Format(time.RFC3339Nano))
		l.wantRowsOf(out, before)
		l.wantError("pg-1", "python3 account.py admit", "pg has no database app")
	})
}

// harmAtRandom draws other files and faults with another RAPID_SEED.
func (l *ledger) harmAtRandom() {
	seed := cmp.Or(os.Getenv("RAPID_SEED"), "1")
	if seed == "0" {
		seed = strconv.Itoa(rand.Int())
	}
	l.Log("RAPID_SEED", seed)
	random := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(seed))), 0))

	backup := strings.TrimPrefix(l.files("backup/pg_1/*F")[1], l.dir)
	faults := []string{"remove", "flip", "cut"}
	first := random.IntN(len(faults))
	for i, pattern := range []string{
		"archive/pg_1/*/00000001*/*.zst", "archive/pg_1/*/00000002*/*.zst", "archive/pg_1/*/00000003*/*.zst",
		"archive/pg_1/*/*.history", "*/pg_1/*.info", backup + "/backup.manifest", backup + "/bundle/*",
	} {
		l.step("harm", func() {
			files := l.files(pattern)
			l.harm(files[random.IntN(len(files))], faults[(first+i)%len(faults)], random)
			l.wantWholeOrTime()
		})
	}
}

func (l *ledger) refusals() {
	for settings, want := range map[string]string{
		"RECOVERY='pg 2021-03-05T14:30:00'":                      "not a time with a zone",
		"RECOVERY='pg 2001-01-01T00:00:00Z'":                     "is before the archive",
		"RECOVERY='pg 2999-01-01T00:00:00Z'":                     "is in the future",
		"RECOVERY='other latest'":                                "no base backup of other",
		"RECOVERY='pg latest' POSTGRES=15":                       "set postgres = 17",
		"RECOVERY='pg latest' PGBACKREST_REPO1_CIPHER_PASS=open": "repo1-cipher-pass in the secret pg-archive is wrong",
		"RECOVERY='other latest' INSTAR_SERVICE=pg-1":            "a recovery never replaces one",
	} {
		l.wantError("pg-4", "INSTAR_SERVICE=new-1 "+settings+" python3 origin.py check", want)
	}

	// The first member of a living database has lost its volume, and its entry has a recovery.
	l.run("pg-4", `rm -rf data/*; INSTAR_SERVICE=pg-1 RECOVERY='pg latest' python3 -c 'import start; start.prepare()'
		test ! -e data/pg`)

	l.wantError("pg-4", `mkdir -p more; touch more/OpenSSL.py
		PYTHONPATH=more python3 -c 'import sys, start; sys.modules["idna"] = None; start.check_packages()'`,
		"apt install python3-idna")
}

// badPages damages a table on the disk of a standby, and makes a base backup there.
func (l *ledger) badPages() {
	// Autovacuum would touch the pages, and the standby would then write a sound one over the damage.
	l.query("create table spoilt with (autovacuum_enabled = false) as select generate_series(1, 1000)")
	file := "data/pg/" + l.query("select pg_relation_filepath('spoilt')")
	l.asSuperuser("checkpoint")
	l.run(l.members.Other, `until tr -d '\0' <`+file+` | grep -qa .; do psql -h pg-$HOST -c checkpoint; sleep 1; done
		echo damage | dd of=`+file+` bs=1 seek=8000 conv=notrunc`)

	l.wantError(l.members.Other, "python3 archive.py backup", "has pages with a wrong checksum")
	l.wantError(l.members.Primary, "python3 archive.py check", "has pages with a wrong checksum")
	l.run(l.members.Standby, "python3 archive.py backup")
	l.run(l.members.Primary, "python3 archive.py check")
}
