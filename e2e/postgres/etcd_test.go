package postgres

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func TestEmptyEtcdWaitsForItsPeers(t *testing.T) {
	soak.Only(t)
	s := openBareSite(t)
	s.must(s.Deploy(t.Context()))

	for _, m := range s.Machines[:patroni.Size] {
		s.must(m.PowerOff(t.Context()))
	}
	s.shell("rm -r ../n3/data/etcd ../n3.log")
	s.must(s.PowerOn(t.Context(), s.Machines[2]))
	waittest.Until(t, "the member waits", func() bool {
		log, _ := os.ReadFile(filepath.Join(s.Dir, "n3.log"))
		return strings.Count(string(log), "waits for its peers") > 1
	})
	s.shell("test ! -e ../n3/data/etcd")
}
