package postgres

import (
	"strings"
	"testing"

	"github.com/lib/pq"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// firstInstallation starts the example as it was released with API 2 of etcd.
const firstInstallation = `mkdir ../first; git -C "$repository" archive 61ad43d0:examples/postgres | tar -xC ../first
../first/new-key >~/secrets/key.pem
instar secret set pg-key <~/secrets/key.pem
instar secret set pg-password <~/secrets/password
instar apply ../first/postgres.hcl -yes`

func TestVersion15Becomes17(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Debian12: true})
	s.must(s.DeployBy(t.Context(), "repository='"+harness.Built.Repository+"'\n"+firstInstallation))
	s.startWriter()

	s.Ensembles["pg"] = "postgres = 15, etcd_api = 2"
	s.shell("echo '# none' | instar secret set pg-archive")
	s.apply()
	s.wantNoLoss("the module")
	s.addBlog()
	s.asSuperuser("alter database blog connection limit 7")
	const withAPI3 = "instar run pg-1 -- env ETCD_API=3 python3 start.py"
	s.wantFailure(withAPI3, "can lose writes")

	s.must(s.UpgradeDebian(t.Context()))
	s.pullAllPlugs()
	s.wantFailure(withAPI3, "pg uses API 2 of etcd")

	// The writer goes on, so a write between the dump and the switch would be missed.
	commands := guide(t, "A new major version", "sh")
	s.Ensembles["pg-v17"] = `postgres = 17, copy_from = "pg"`
	s.apply()
	s.Inputs["serve"] = `"pg-v17"`
	s.must(s.Declare())
	s.wantFailure(applying, "pg-v17 has no database app, so the clients stay where they are")
	s.shell(commands[0])
	if _, err := s.QueryAt(t.Context(), s.blog(), "delete from posts"); pq.As(err, "53300") == nil {
		t.Errorf("after the copy, want the old database blog closed, got %v", err)
	}
	s.shell(applying)
	s.wantNoLoss("the new version")
	s.wantVersion("17.")
	s.wantFailure(commands[0], "has data already")

	s.Inputs["serve"] = `"pg"`
	s.must(s.Declare())
	s.wantFailure(applying, "app of pg is closed")
	s.shell(commands[1] + applying)
	s.wantVersion("15.")
}

func (s *site) wantVersion(want string) {
	s.Helper()
	if got := s.query("show server_version"); !strings.HasPrefix(got, want) {
		s.Errorf("the clients have version %s, want %s", got, want)
	}

	const statement = "select title || ' ' || datconnlimit from posts, pg_database where datname = 'blog'"
	if got, err := s.QueryAt(s.Context(), s.blog(), statement); got != "first 7" {
		s.Errorf("the database blog has the row and the connection limit %q: %v", got, err)
	}
}
