package postgres

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	guideTime     = "2027-03-05T14:30:00Z"
	recoveryTitle = "Recovering to a point in time"
)

func (s *site) startStore() *patroni.Store {
	store, err := patroni.StartStore(s.Context(), s.TempDir())
	s.must(err)
	s.Cleanup(store.Close)
	s.must(store.Serve(s.Context(), s.Site))
	return store
}

func TestRecoveryBesideADeadMachine(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	store := s.startStore()
	s.must(s.DeployWithArchive(t.Context()))
	s.shell("instar token create dba -role deployer -service db -service etcd -service 'pg*' -limit-reads -q >~/token")
	s.startWriter()

	dead := s.machineOf(s.roles().Primary)
	s.must(dead.PowerOff(t.Context()))
	s.wantNoLoss("the failover")
	chosen := s.markAndStop()
	s.query("drop table orders")

	const limited = "export INSTAR_TOKEN=$(cat ~/token); instar whoami | grep dba\n"
	files, commands := guide(t, recoveryTitle, "hcl"), guide(t, recoveryTitle, "sh")
	s.must(s.Write("db.hcl", strings.Replace(files[0], guideTime, inIndia(chosen), 1)))
	s.shell(limited + commands[0] + applying + "\n" + commands[1])
	s.must(s.Write("db.hcl", strings.Replace(files[1], guideTime, inIndia(chosen), 1)))
	s.shell(limited + applying)
	s.must(s.CheckIsAt(t.Context(), chosen))

	hint := regexp.MustCompile(`instar volume move \S+ -to `).FindString(s.shell("instar status pg-friday || true"))
	if hint == "" {
		t.Fatal("the status does not say that two members share a machine")
	}
	s.must(s.PowerOn(t.Context(), dead))
	s.shell("instar wait pg; " + hint + dead.Name + " -yes; instar wait pg-friday")
	s.shell(`instar run db -- psql -P pager=off -Atc 'select count(distinct client_addr) from pg_stat_replication
		where client_addr != inet_server_addr()' | grep -w 2`)

	s.loseSite()
	s.recoverElsewhere(store, chosen)
}

// markAndStop returns a moment after which the writer has written some more rows.
func (s *site) markAndStop() patroni.Moment {
	chosen := s.writer.Mark()
	s.wantNoLoss("the chosen time")
	s.writer.Stop()
	return chosen
}

func inIndia(m patroni.Moment) string {
	return m.Time.In(time.FixedZone("", 19800)).Format(time.RFC3339Nano)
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
	afterLoss := time.Now().Format(time.RFC3339)
	next.must(store.Serve(s.Context(), next.Site))
	const title = "After the loss of the site"
	next.shell("cp " + s.Example + "/db.hcl .; cp " + s.Secret("password") + " ~/secrets\n" + guide(s.T, title, "sh")[0])

	// The unchanged file must neither start an empty pg, nor repeat the recovery of pg-friday.
	const refusal = "is new in this cluster, but the archive has a database of that name"
	next.shell(applying + " -detach")
	for _, logs := range []string{"logs pg-1 -all", "task logs pg-friday-1 recovery"} {
		next.shell("until instar " + logs + " 2>&1 | grep '" + refusal + "'; do sleep 2; done")
	}
	next.shell("for name in db pg pg-friday; do instar service delete $name -yes -wait; done")

	file := strings.Replace(guide(s.T, title, "hcl")[0], `"pg"`, `"pg-friday"`, 1)
	next.must(next.Write("db.hcl", strings.Replace(file, "latest", afterLoss, 1)))
	// Two members wait for the recovery. The one that sees its failure first has the cause, and ends the other's rollout.
	const watching = " -detach; instar rollout watch pg-new-2/1 || instar rollout watch pg-new-3/1"
	next.wantFailure(applying+watching, "has no later commit. A recovery reaches to")
	next.must(next.Write("db.hcl", file))
	next.shell(applying)
	next.must(next.CheckIsAt(s.Context(), chosen))
	next.query("table last_write")
}
