package host_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// unconfigured is the newest release whose machines must be upgraded before `instar cluster configure` works.
const unconfigured = "717ae884"

// TestUpgradeOfACluster upgrades three machines from an early release while clients call all of them: with a package
// whose instard does not start, with one whose proxy does not, and with this version. No request fails.
func TestUpgradeOfACluster(t *testing.T) {
	soak.Only(t, soak.Host)
	soak.Alone(t, "its machines need all processors")
	t.Parallel()
	servers := newServers(t, host.Debian13, 3)
	released, err := host.ReleasedPackage(t.Context(), servers[0].repository, unconfigured)
	failOn(t, err)
	bootBare(servers...)
	l, first := newLaptop(servers), servers[1]
	l.breakPackage("instard", version+"~a")
	l.breakPackage("instar-traffic-proxy", version+"~b")

	// A node that has run alone creates the cluster, and keeps its service.
	first.install(released)
	failOn(t, first.Copy(first.patiently(), first.clerk, "/opt/clerk/clerk"))
	declaration, err := os.ReadFile("testdata/spread.hcl")
	failOn(t, err)
	failOn(t, first.Write(first.patiently(), "/root/web.hcl", strings.Replace(string(declaration), "= 3", "= 1", 1)))
	first.run(`systemctl start instard`)
	first.awaitScript("the service", `instar apply -yes web.hcl`)
	l.run("instar cluster up -yes -package "+released+" ops@n1 n2 n3", "n2: create the cluster")
	first.run(`instar service scale web 3`)
	counts := map[string]int{"web": 3}
	first.awaitServing(counts)
	var loads []*writers
	for _, s := range servers {
		loads = append(loads, s.startWritersAt("/health"))
	}

	l.fails(`instar cluster configure -pull nodes; echo 'log { json = true }' >>nodes/all.hcl
		instar cluster configure -yes nodes`, "first run: instar cluster upgrade", "nothing was changed")
	l.fails("instar cluster upgrade -yes instard.deb", "instard does not start", "this build is broken", "OLD_PACKAGE")
	changed := expectOneChanged(servers)
	changed.expect("another attempt of dpkg fails, too", `if dpkg --configure instar; then exit 1; fi`)
	l.run("instar cluster upgrade -yes "+released+" ops@"+changed.Name(), changed.Name()+": ready")

	l.fails("instar cluster upgrade -yes -timeout 45s instar-traffic-proxy.deb", "the upgrade has stopped")
	l.fails("instar cluster upgrade -yes instar-traffic-proxy.deb", "is not complete", "proxy")
	expectOneChanged(servers)

	instances, records := first.awaitServing(counts), len(first.records())
	l.run("instar cluster upgrade -yes instar.deb", "version "+version+" runs on n1, n2 and n3")
	for _, s := range servers {
		s.expect("the installed programs run", `for pid in $(pgrep -x instard; `+listDrivers+`); do
			cmp /proc/$pid/exe "$(readlink /proc/$pid/exe | cut -d ' ' -f 1)"; done`)
	}
	l.run("instar cluster upgrade instar.deb") // it has nothing to confirm
	l.fails("instar cluster upgrade -yes "+released, "downgrade")
	for _, load := range loads {
		load.expectNoFailure()
		t.Logf("%s has answered %d requests", load.s.Name(), load.count())
	}
	if now := first.awaitServing(counts); !slices.Equal(now, instances) {
		t.Errorf("instances were replaced: %v before, %v now", instances, now)
	}
	first.expectNoFailures(records)
}

// breakPackage builds PROGRAM.deb, a package in which this program fails.
func (l *laptop) breakPackage(program, version string) {
	l.write("broken", "#!/bin/sh\necho this build is broken >&2\nexit 78\n")
	l.run(fmt.Sprintf(`dpkg-deb -R instar.deb tree; cat broken >tree/usr/bin/%[1]s
		sed -i 's/^Version:.*/Version: %[2]s/' tree/DEBIAN/control; dpkg-deb -b -Znone tree %[1]s.deb; rm -r tree`,
		program, version))
}

// expectOneChanged returns the only machine that does not have the package of the early release.
func expectOneChanged(servers []*server) *server {
	changed := slices.DeleteFunc(slices.Clone(servers), func(s *server) bool {
		return strings.Contains(s.run(`dpkg-query -W instar`), unconfigured)
	})
	if len(changed) != 1 {
		servers[0].t.Fatalf("%d machines have the broken package, want 1", len(changed))
	}
	return changed[0]
}
