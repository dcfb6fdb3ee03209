package host_test

import (
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// asRPMSystem makes a machine bare again, and leaves it only rpm, with the default of rpm 6.
const asRPMSystem = `systemctl stop instard; instard teardown -yes -data-dir /var/lib/instar
	DEBIAN_FRONTEND=noninteractive dpkg --purge instar; rm -rf /var/lib/instar /etc/instar /usr/bin/dpkg-query
	printf 'Name: sh\nVersion: 1\nRelease: 1\nSummary: s\nLicense: l\nProvides: /bin/sh\n%%description\n%%files\n' >s.spec
	rpmbuild -bb s.spec; rpm -i rpmbuild/RPMS/*/*.rpm
	mkdir -p /etc/rpm; echo '%_pkgverify_level all' >/etc/rpm/macros.verify`

// unnumbered is the last release without a version.
const unnumbered = "61ad43d0"

// TestFetchedPackages sets up and upgrades a machine without a package on the command line.
func TestFetchedPackages(t *testing.T) {
	soak.Only(t, soak.Host)
	t.Parallel()
	servers := newServers(t, host.Debian13, 1)
	released, err := host.ReleasedPackage(t.Context(), servers[0].repository, unnumbered)
	failOn(t, err)
	bootBare(servers...)
	l, s := newLaptop(servers), servers[0]
	startInternet(l, s.repository).publish("1.0.0")

	const up = "instar cluster up -yes ops@n1"
	l.fails(up, "-package FILE")
	l.fails(up+" -releases $RELEASES -release-key www/instar.asc", "does not have instar "+version)
	l.run(`curl -fsSL $RELEASES/install.sh | INSTAR_INSTALL_DIR=. sh
		cd www; for bad in cut unsigned; do mkdir $bad; cp -r releases $bad; done
		truncate -s -1 cut/releases/*/*.deb; rm unsigned/releases/*/*.asc`)
	l.fails(up+" -releases $RELEASES/unsigned", "is not signed", "nothing was changed")
	s.expect("nothing is installed", "[ ! -e /etc/instar ]")

	l.run(up + " -package " + released)
	l.fails("INSTAR_RELEASES=$RELEASES/cut instar cluster upgrade -yes", "is damaged", "nothing was changed")
	l.run("instar version -o json", unnumbered)
	l.run("instar cluster upgrade -yes", "version 1.0.0 runs on n1")
	l.run("instar version -o json", `"daemon": "1.0.0"`)

	s.run(asRPMSystem)
	l.run(up, "fetched the rpm package", "has 1 node")
	l.run("instar cluster upgrade ops@n1", "version 1.0.0-1 runs on n1")
}
