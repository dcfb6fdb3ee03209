package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/instarhq/instar/core/platform/git/gittest"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	pushing = "git add -A; git commit -qm Change; git push -q origin HEAD:main\n"
	syncing = pushing + "instar source sync infra -wait -timeout 10m\n"
)

// startGit makes the team's folder a clone of a repository in the site's network, and writes ~/source.hcl.
func (s *site) startGit() {
	server := gittest.New(s.T)
	target, err := url.Parse(server.URL)
	s.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(server.CA))

	const clients = 254
	listener, err := s.Lab.Listen(s.Context(), clients, "tcp", s.Lab.Address(clients)+":80")
	s.must(err)
	front := &httptest.Server{Listener: listener, Config: &http.Server{Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = target.Scheme, target.Host
			r.Out.SetBasicAuth("team", gittest.Token)
		},
	}}}
	front.Start()
	s.Cleanup(front.Close)

	s.shell("git init -q; git config user.name Ann; git config user.email ann@example.com")
	s.shell("git remote add origin " + server.Bare)
	source := guide(s.T, "Git and limited tokens", "hcl")[0]
	s.must(s.Write("../source.hcl", strings.Replace(source, "https://git.example", front.URL, 1)))
}

// The test has only the programs and the guides. It recovers and switches only by commits.
func TestCommitsBringRowsBack(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{})
	store := s.startStore()
	s.startGit()

	install, archive := guide(t, "Installing", "sh"), guide(t, "Starting the archive", "sh")
	s.must(s.Write("../first.hcl", guide(t, "Starting the archive", "hcl")[0]))
	s.must(s.DeployBy(t.Context(), "rm -r *; mv ../first.hcl db.hcl\n"+
		strings.ReplaceAll(strings.Join(install[:2], "")+archive[0], applying, "")+pushing+
		"instar source apply ~/source.hcl -yes; instar source sync infra -wait -timeout 10m"))
	s.shell("! git grep -F -e 'PRIVATE KEY' -e not-a-secret -f ~/secrets/password")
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

	chosen := s.markAndStop()
	s.query("drop table orders")
	s.recoverTable(chosen)
	s.recoverDatabase(chosen)
}

func (s *site) recoverTable(chosen patroni.Moment) {
	const started = "select pg_postmaster_start_time()"
	before, files, commands := s.query(started), guide(s.T, recoveryTitle, "hcl"), guide(s.T, recoveryTitle, "sh")
	declare := func(file, to string) { s.must(s.Write("db.hcl", strings.Replace(file, guideTime, to, 1))) }

	declare(files[0], "2001-01-01T00:00:00Z")
	s.wantFailure(syncing, "is before the archive")
	declare(files[0], inIndia(chosen))
	s.wantWords(s.shell(syncing+strings.Join(commands, "")), "these databases open: app", "the last commit was at")
	if s.query(started) != before || s.query("select to_regclass('orders') is null") != "true" {
		s.Error("the recovery has touched the running database")
	}

	declare(files[1], inIndia(chosen))
	s.shell(syncing)
	s.must(s.CheckIsAt(s.Context(), chosen))
	s.wantWords(s.shell(commands[0]), "pg-friday_1: PostgreSQL 17")

	s.wantWords(s.shell("git revert -n HEAD; instar plan . || true\n"+syncing), "to the OLDER ensemble pg")
	s.awaitTrue("select to_regclass('orders') is null")
	s.shell("git revert -n HEAD\n" + syncing)

	declare(files[1], "latest")
	s.wantFailure(syncing, "a recovery never replaces one")
	s.must(s.CheckIsAt(s.Context(), chosen))
}

// recoverDatabase deletes pg, and recovers from the archive that pg-friday has begun by itself.
func (s *site) recoverDatabase(first patroni.Moment) {
	s.must(s.Write("db.hcl", guide(s.T, "Deleting a database", "hcl")[0]))
	s.shell(strings.Join(guide(s.T, "Deleting a database", "sh"), syncing))

	s.query("create table later as select generate_series(1, 299) number")
	chosen := s.writer.Mark()
	s.shell("instar run db -- psql -c 'drop database app with (force)'")

	s.Inputs["archive"] = "true"
	s.Ensembles = map[string]string{"pg-friday": "postgres = 17"}
	s.Ensembles["pg-monday"] = patroni.Recovery("pg-friday", inIndia(chosen))
	for _, served := range []string{"pg-friday", "pg-monday"} {
		s.Inputs["serve"] = fmt.Sprintf("%q", served)
		s.must(s.Declare())
		s.shell(syncing)
	}

	s.must(s.CheckIsAt(s.Context(), first))
	if got := s.query("select count(*) from later"); got != "299" {
		s.Errorf("the table later has %s rows", got)
	}
}
