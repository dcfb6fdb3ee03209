package postgres

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/harness"
	"github.com/instarhq/instar/e2e/patroni"
	"github.com/instarhq/instar/e2e/soak"
)

// firstInstallation starts the example as it was released with API 2 of etcd.
const firstInstallation = `mkdir ../first; git -C "$repository" archive 61ad43d0:examples/postgres | tar -xC ../first
./new-key >key.pem
instar secret set pg-key <key.pem
instar secret set pg-password <password
instar apply ../first/postgres.hcl -yes`

func TestVersion15Becomes17(t *testing.T) {
	soak.Only(t)
	s := openSite(t, patroni.Options{Debian12: true})
	s.must(s.DeployBy(t.Context(), "repository='"+harness.Built.Repository+"'\n"+firstInstallation))
	s.startWriter()

	s.shell(guide(t, "Debian 12", "sh")[0] + guide(t, "Updating from postgres.hcl", "sh")[0])
	s.wantNoLoss("the new example")
	const withAPI3 = "instar run pg-1 -- env ETCD_API=3 python3 start.py"
	s.wantFailure(withAPI3, "can lose writes")

	s.must(s.UpgradeDebian(t.Context()))
	s.pullAllPlugs()
	s.wantFailure(withAPI3, "pg uses API 2 of etcd")

	// The writer goes on, so a write between the dump and the switch would be missed.
	commands := guide(t, "A new major version", "sh")
	s.shell(commands[0])
	s.wantFailure("./switch pg-v17", "the clients stay where they are")
	s.shell(commands[1] + commands[2])
	s.wantNoLoss("the new version")
	s.wantVersion("17.")
	s.wantFailure(commands[1], "has data already")

	s.shell(commands[3])
	s.wantVersion("15.")
}

func (s *site) wantVersion(want string) {
	s.Helper()
	if got := s.query("show server_version"); !strings.HasPrefix(got, want) {
		s.Errorf("the clients have version %s, want %s", got, want)
	}
}
