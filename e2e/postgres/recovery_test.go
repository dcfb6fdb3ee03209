package postgres

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

const guideTime = "2027-03-05T14:30:00Z"

func (s *site) startStore() *patroni.Store {
	store, err := patroni.StartStore(s.Context(), s.TempDir())
	s.must(err)
	s.Cleanup(store.Close)
	s.must(store.Serve(s.Context(), s.Site))
	return store
}

func TestDroppedTableReturns(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	store := s.startStore()
	s.must(s.DeployWithArchive(t.Context()))
	s.startWriter()

	// The primary dies with a segment that only its standbys have.
	store.Refuses.Store(true)
	s.asSuperuser("select pg_switch_wal()")
	s.wantNoLoss("the refusing store")
	dead := s.machineOf(s.roles().Primary)
	s.must(dead.PowerOff(t.Context()))
	store.Refuses.Store(false)
	s.wantNoLoss("the failover")
	s.must(s.PowerOn(t.Context(), dead))
	s.roles()

	chosen, said := s.recoverDroppedTable("pg-1")
	if strings.Contains(said, "on one node") {
		t.Error("the recovery warns, although all machines are up")
	}
	s.shell(guide(t, "Recovering to a point in time", "sh")[4])
	s.awaitTrue("select to_regclass('orders') is null")
	s.shell(guide(t, "Deleting a database", "sh")[0])

	s.loseSite()
	s.recoverElsewhere(store, chosen)
}

func TestRecoveryBesideADeadMachine(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	s.startStore()
	s.must(s.DeployWithArchive(t.Context()))
	s.startWriter()

	primary, living := s.roles().Primary, "pg-1"
	if primary == living {
		living = "pg-2"
	}
	dead := s.machineOf(primary)
	s.must(dead.PowerOff(t.Context()))
	s.wantNoLoss("the failover")
	_, said := s.recoverDroppedTable(living)

	hint := regexp.MustCompile(`instar volume move \S+ -to `).FindString(said)
	if hint == "" {
		t.Fatal("the recovery does not say that two members share a machine")
	}
	s.must(s.PowerOn(t.Context(), dead))
	s.shell("instar wait pg; " + hint + dead.Name + " -yes; instar wait pg-friday")
	s.shell(`instar run db -- psql -P pager=off -Atc 'select count(distinct client_addr) from pg_stat_replication
		where client_addr != inet_server_addr()' | grep -w 2`)
}

// recoverDroppedTable follows the guide up to the switch. It returns the chosen time, and the output of the recovery.
func (s *site) recoverDroppedTable(livingMember string) (patroni.Moment, string) {
	chosen := s.writer.Mark()
	s.wantNoLoss("the chosen time")
	s.writer.Stop()
	s.query("drop table orders")

	const started = "select pg_postmaster_start_time()"
	before, commands := s.query(started), guide(s.T, "Recovering to a point in time", "sh")
	inIndia := chosen.Time.In(time.FixedZone("", 19800)).Format(time.RFC3339Nano)
	said := s.shell(strings.NewReplacer("pg-1", livingMember, guideTime, inIndia).Replace(strings.Join(commands[:3], "")))
	if s.query(started) != before || s.query("select to_regclass('orders') is null") != "true" {
		s.Error("the recovery has touched the running database")
	}

	s.shell(commands[3])
	s.must(s.CheckIsAt(s.Context(), chosen))
	s.query("insert into orders values (-1)")
	return chosen, said
}

// loseSite cuts all power when a last write is in the archive. No command makes PostgreSQL archive it.
func (s *site) loseSite() {
	s.query("create table last_write as select 'it is here' as words")
	written, segment := time.Now(), s.query("select pg_walfile_name(pg_current_wal_lsn())")
	s.awaitTrue(fmt.Sprintf(`select last_archived_wal >= '%s' and current_setting('archive_timeout') = '30s'
		from pg_stat_archiver`, segment))
	s.Log("the write was archived after", time.Since(written))

	for _, m := range s.Machines[:patroni.Size] {
		s.must(m.PowerOff(s.Context()))
	}
}

// recoverElsewhere has only the store, the declarations and the passwords of a lost site.
func (s *site) recoverElsewhere(store *patroni.Store, chosen patroni.Moment) {
	next := openAnotherSite(s.T, patroni.Options{Hasty: true})
	afterLoss := time.Now().Format(time.RFC3339Nano)
	next.must(store.Serve(s.Context(), next.Site))
	commands := guide(s.T, "After the loss of the site", "sh")
	next.shell("cp " + s.Example + "/{*.hcl,password} .\n" + commands[0])

	next.step("refusals", func(s *site) {
		s.wantNoRecovery("pg pg-new 2027-03-05T14:30:00", "not a time with a zone")
		s.wantNoRecovery("pg etcd-1 latest", "choose another name")
		s.wantNoRecovery("pg pg-new 2001-01-01T00:00:00Z", "is before the archive")
		s.shell("sed 's/cipher-pass=/&wrong/' archive.conf | instar secret set pg-archive")
		s.wantNoRecovery("pg pg-new latest", "repo1-cipher-pass in the secret pg-archive is wrong")
		s.shell("instar secret set pg-archive <archive.conf")
		s.wantNoRecovery("pg pg-new "+afterLoss, "is after archive pg_1")
	})
	next.step("rows", func(s *site) {
		s.shell("./recover pg pg-last latest; instar run pg-last-1 -- psql -h pg-1 app -c 'table last_write' -P pager=off")
		s.shell(strings.Replace(commands[1], "latest", chosen.Time.Format(time.RFC3339Nano), 1))
		s.must(s.CheckIsAt(s.Context(), chosen))
	})
}

// wantNoRecovery wants an error, and the same files, services and volumes as before.
func (s *site) wantNoRecovery(args, why string) {
	s.Helper()
	const all = "cksum *; for kind in service volume; do instar $kind list | cut -d' ' -f1; done"
	before := s.shell(all)
	s.wantFailure("./recover "+args, why)
	if s.shell(all) != before {
		s.Errorf("./recover %s has left something behind", args)
	}
}
