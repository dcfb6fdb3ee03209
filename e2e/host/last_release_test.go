package host_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// TestUpgradeFromTheLastRelease upgrades three machines, and then replaces the instances of their web service. All the
// while, clients store rows in a volume that has a copy. No request fails, and no row is lost. The kernel of these
// machines cannot run the module postgres, whose upgrade is in e2e/postgres.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	servers := newServers(t, host.Debian13, 3)
	first := servers[0]
	last, err := os.ReadFile("../testdata/released/last")
	failOn(t, err)
	released, err := host.ReleasedPackage(t.Context(), first.repository, strings.TrimSpace(string(last)))
	failOn(t, err)
	bootBare(servers...)
	l := newLaptop(servers)
	l.run("instar cluster up -yes -package " + released + " ops@n1 n2 n3")

	failOn(t, first.Copy(first.patiently(), first.clerk, "/root/web"))
	failOn(t, first.Copy(first.patiently(), "testdata/kept.hcl", "/root/kept.hcl"))
	applyKept := "instar apply -yes kept.hcl -var postgres=/usr/lib/postgresql/17/bin -var ip=" + l.network.Address(100)
	first.run(`sed -i 's/{ bake = "0s" }/{\n bake = "0s"\n keep_previous = "0s"\n }/' kept.hcl; ` + applyKept)
	counts := map[string]int{"web": 2, "db": 1}
	instances, records := first.awaitServing(counts), len(first.records())
	first.awaitCopy()
	var loads []*writers
	for _, s := range servers {
		loads = append(loads, s.startWriters())
	}

	l.run("instar cluster upgrade -yes instar.deb", "version "+version+" runs on n1, n2 and n3")
	first.awaitNewestLevel()
	if now := first.awaitServing(counts); !slices.Equal(now, instances) {
		t.Errorf("instances were replaced: %v before, %v now", instances, now)
	}

	first.run(`sed -i 's/^  count *= 2$/&\n  env = { RELEASE = "2" }/' kept.hcl; ` + applyKept)
	for _, id := range first.awaitServing(counts) {
		if strings.HasPrefix(id, "web") && slices.Contains(instances, id) {
			t.Errorf("the rollout has not replaced %s", id)
		}
	}

	for _, load := range loads {
		load.expectNoFailure()
		load.expectStored()
	}
	first.expectNoFailures(records)

	// The copy that the release began goes on, and has every row.
	victim := servers[slices.IndexFunc(servers, hasName(first.awaitCopy()))]
	survivor := servers[(slices.Index(servers, victim)+1)%len(servers)]
	failOn(t, victim.CutPower(victim.patiently()))
	survivor.awaitScript("a plan for the failover", "instar volume failover db -plan")
	survivor.run("instar volume failover db -yes")
	for _, load := range loads {
		load.s = survivor
		load.expectStored()
	}
}

func hasName(name string) func(*server) bool {
	return func(s *server) bool { return s.Name() == name }
}

func (s *server) awaitNewestLevel() {
	s.t.Helper()
	s.await("the newest level of the stored formats", func() error {
		status, err := s.api.ClusterStatus(s.patiently())
		if err == nil && status.Level != core.Level {
			return fmt.Errorf("the level is %d, want %d", status.Level, core.Level)
		}
		return err
	})
}
