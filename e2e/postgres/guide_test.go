package postgres

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestGuideInstallsWhatIsTested(t *testing.T) {
	tested := map[string]string{"Installing": patroni.Installation, "Starting the archive": patroni.Archiving}
	for title, want := range tested {
		if got := guide(t, title, "sh"); !slices.Contains(got, want) {
			t.Errorf("the guide has\n%sbut the tests run\n%s", got, want)
		}
	}
}

func TestGuide(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Hasty: true})
	s.must(s.Deploy(t.Context()))

	s.step("application", (*site).connectApplication)
	s.step("operating", (*site).operate)
	s.step("another database", (*site).addDatabase)
	s.step("large dump", (*site).moveLargeDump)
	s.step("release of db", (*site).releaseHAProxy)
	s.step("etcd's calls take the shortcut to the relay", func(s *site) {
		waittest.Until(s, "a connection", func() bool {
			return strings.Contains(s.on(s.Machines[0], "ss -x state established"), "@instar-relay-outlets")
		})
	})
	s.step("password", (*site).changePassword)
	s.startWriter()
	s.step("key", (*site).changeKey)
	s.step("machine", (*site).replaceMachine)
}

// connectApplication releases the service of the guide. Its program only waits, and psql gets its variables.
func (s *site) connectApplication() {
	out := s.shell(`mkdir ~/shop; cd ~/shop; printf '#!/bin/sh\nexec sleep 9999\n' >shop; chmod +x shop
		cat >shop.hcl <<'END'` + "\n" + guide(s.T, "Installing", "hcl")[1] + "END\n" + guide(s.T, "Installing", "sh")[2] + `
		instar apply shop.hcl -yes
		instar run shop -- psql -Atc "select current_user || ' is in recovery: ' || pg_is_in_recovery()"
		instar service delete shop -yes -wait`)
	if !strings.Contains(out, "app is in recovery: false") {
		s.Errorf("the application has not reached the primary:\n%s", out)
	}
}

func (s *site) operate() {
	if out := s.shell(guide(s.T, "Operating", "sh")[0]); !strings.Contains(out, "Sync Standby") {
		s.Error("patronictl lists no synchronous standby")
	}
	s.query("select similarity('a', 'b')")

	// The table has tabs, control characters and binary data. It is dropped between the export and the import.
	const digest = "select md5(string_agg(line || encode(data, 'hex'), '' order by id)) from imported"
	s.query("create table imported as select id, E'a\\tb\\020\\r\\n' || id as line, sha512(int4send(id)) as data " +
		"from generate_series(1, 20000) id")
	before := s.query(digest)
	export, load, _ := strings.Cut(guide(s.T, "Operating", "sh")[1], "\n")
	s.shell(export + "\ninstar run db -- psql app -c 'drop schema public cascade' -c 'create schema public' " +
		"-c 'grant all on schema public to app'\n" + load)
	if after := s.query(digest); after != before {
		s.Errorf("the table had the digest %s, and has %s after the import", before, after)
	}
}

// blog returns the address of the guide's other database.
func (s *site) blog() *url.URL {
	address := s.URL(s.Machines[0])
	address.User, address.Path = url.UserPassword("blog", s.Password), "blog"
	return address
}

// addBlog runs the guide's commands for another database. An editor has ended the password's line.
func (s *site) addBlog() {
	s.must(s.WriteSecret("blog-password", s.Password+"\n"))
	s.shell(guide(s.T, "Another database with its own user", "sh")[0])
	_, err := s.QueryAt(s.Context(), s.blog(), "create table posts as select 'first' as title")
	s.must(err)
}

func (s *site) addDatabase() {
	s.addBlog()
	for user, database := range map[string]string{"app": "blog", "blog": "app"} {
		address := s.blog()
		address.User, address.Path = url.UserPassword(user, s.Password), database
		if _, err := s.QueryAt(s.Context(), address, "select 1"); pq.As(err, "42501") == nil {
			s.Errorf("%s in the database %s: want a lack of privilege, got %v", user, database, err)
		}
	}
	s.query("select 1")

	// libpq normalizes the ligature and the no-break space at a login, so the verifier must have done the same.
	const add, ligature = " | instar run db -- python3 account.py add ", "o\ufb03ce\u00a0key"
	s.shell("echo " + ligature + add + "blog")
	address := s.blog()
	address.User = url.UserPassword("blog", ligature)
	_, err := machine.Execute(s.Context(), s.Lab.WrapClient([]string{"psql", address.String(), "-c", "table posts"})...)
	s.must(err)

	s.wantFailure("echo other"+add+"postgres", "is a superuser")
	s.wantFailure("echo other"+add+"app", "is the secret pg-password")
	s.wantFailure("echo"+add+"blog", "must have the password")
}

// releaseHAProxy wants that no statement fails. Each takes a second, so some are in flight whenever an instance leaves.
func (s *site) releaseHAProxy() {
	var clients sync.WaitGroup
	defer clients.Wait()
	releasing, stop := context.WithTimeout(s.Context(), 5*time.Minute)
	defer stop()

	for _, m := range s.Machines[:patroni.Size] {
		psql := s.Lab.WrapClient([]string{"psql", s.URL(m).String(), "-c", "select pg_sleep(1)"})
		clients.Go(func() {
			for releasing.Err() == nil && !s.Failed() {
				if _, err := machine.Execute(s.Context(), psql...); err != nil {
					s.Errorf("a client of %s: %v", m.Name, err)
				}
			}
		})
	}

	s.shell("echo >>modules/postgres/haproxy.cfg; instar apply . -yes")
	s.shell("instar service restart db -wait -timeout 2m")
	for _, m := range s.Machines[:patroni.Size] {
		waittest.Until(s, "HAProxy itself has the client of "+m.Name, func() bool {
			return strings.Contains(s.on(m, "ss -Htnp state established sport 5432"), `"haproxy"`)
		})
	}
}

func (s *site) lowerConnections() {
	s.shell(guide(s.T, "Settings that Patroni keeps", "sh")[0])
	s.roles()
	got := s.query("select current_setting('max_connections') || ' ' || current_setting('max_slot_wal_keep_size')")
	if got != "60 10GB" {
		s.Errorf("the primary has max_connections and max_slot_wal_keep_size %s", got)
	}
}

func (s *site) changePassword() {
	commands, old := guide(s.T, "Changing the password", "sh"), s.Password
	s.Password = " `id` $(id)\n\\q ';-- 密码\\"
	s.must(s.WriteSecret("password", s.Password))
	s.shell(commands[0])
	s.wantRefused(url.UserPassword("app", old), "sslmode=disable")

	s.query("alter role app password 'as in a backup'")
	s.shell(commands[1])
	s.query("select 1")
}

func (s *site) changeKey() {
	s.shell("cp -p ~/secrets/{key,old}.pem\n" + guide(s.T, "Changing the key", "sh")[0])
	s.roles()
	s.wantNoLoss("the new key")

	s.shell("mv ~/secrets/{old,other}.pem")
	s.askPorts(map[string]bool{})
}

// replaceMachine gives up the primary's machine. The next plug needs both new members.
func (s *site) replaceMachine() {
	primary := s.roles().Primary
	dead := s.machineOf(primary)
	names := []string{"n3", dead.Name, "pg-3", primary}
	for i := range patroni.Size {
		if etcd := fmt.Sprint("etcd-", i+1); s.machineOf(etcd) == dead {
			names = append(names, "etcd-3", etcd)
		}
	}
	s.must(dead.PowerOff(s.Context()))
	s.wantNoLoss("the dead machine")

	spare, err := s.Cluster.Add(s.Context())
	s.must(err)
	token, err := s.Contact().API.CreateJoinToken(s.Context(), client.Write{},
		core.JoinTokenRequest{Role: core.RoleVoter, Uses: 1})
	s.must(err)
	s.must(spare.Join(s.Context(), token.Text))

	s.shell(strings.NewReplacer(names...).Replace(guide(s.T, "Replacing a dead machine", "sh")[0]))
	s.must(s.Cluster.AwaitVoters(s.Context(), patroni.Size))
	next := s.machineOf(s.roles().Primary)
	s.wantNoLoss("its replacement")

	s.must(next.PowerOff(s.Context()))
	s.wantNoLoss("the next plug")
}
