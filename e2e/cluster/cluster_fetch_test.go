package cluster

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// mixedMachines adds the bare machine n4 to those of localSSH. It and n3 have another processor.
const mixedMachines = `mkdir -p n4/systemd/system; echo 'data_dir = "'$PWD'/n4"
		cluster { listen = "127.0.0.4:4748" }' >n4/instard.hcl
	program() { printf '#!/bin/sh\ncase "$root $*" in %s;; esac\n' "$2" >$1; chmod +x $1; }
	program uname '*-n) basename $root;; */n[34]\ *) echo aarch64;; *) echo x86_64'
	program dpkg '*--compare*) exit 1;; */n[34]\ *) echo arm64;; *) echo amd64'
	program dpkg-query '*Version*) echo 1'
	program instard "*/n4\ *) exit 127;; *) echo instard $version"
`

// releases writes a release that gpg has signed, and two bad copies of it.
const releases = `umask 022; export GNUPGHOME=$PWD/gpg; mkdir -m 700 gpg; trap 'gpgconf --kill all' EXIT
	gpg --batch --passphrase '' --quick-generate-key test rsa2048 sign never; gpg --export --armor >key
	to=www/good/releases/$version; mkdir -p $to p/DEBIAN
	for a in amd64 arm64; do
		printf 'Package: instar\nVersion: 2\nArchitecture: %s\nMaintainer: m\nDescription: d\n' $a >p/DEBIAN/control
		dpkg-deb -b p $to/instar_${version}_linux_$a.deb
	done
	(cd $to; sha256sum *.deb >checksums.txt; gpg --armor --detach-sign checksums.txt)
	cd www; cp -r good cut; cp -r good unsigned; truncate -s -1 cut/*/*/*arm64.deb; rm unsigned/*/*/*.asc
`

// planWithFetchedPackages confirms nothing, because localSSH would install the packages on this machine.
func planWithFetchedPackages(t *testing.T, home string, run func(line string, code int, want string) string) {
	version := "version=$(" + harness.Built.Bin + "/instard version | cut -d ' ' -f 2); version=${version#v}\n"
	harness.ScriptIn(t, home, version+mixedMachines+releases)
	server := httptest.NewServer(http.FileServer(http.Dir(home + "/www")))
	defer server.Close()

	for command, plan := range map[string]string{
		"cluster up ops@n1 n4":   `(?s)^fetched the deb package for arm64.*\+ install instar 2`,
		"cluster upgrade":        `(?s)for amd64.*for arm64(.*1 → 2){3}`,
		"cluster upgrade ops@n3": `(?s)n3 +1 → 2.*not upgraded: n1 and n2`,
	} {
		run(command, 1, "not from a published release")
		command += " -release-key key -releases " + server.URL
		run(command+"/good -plan", 0, plan)
		run(command+"/cut", 1, "(?s)arm64.deb is damaged.*nothing was changed")
		run(command+"/unsigned", 1, "is not signed")
		run(command+"/none", 1, "does not have instar")
	}

	// The first machine of a new cluster needs no folder with settings.
	harness.ScriptIn(t, home, `rm n4/instard.hcl
		sed -i 's|^export root|export SSH_CONNECTION="10.0.0.9 1 10.0.0.4 22" root|' ssh`)
	run("cluster up -plan -settings nodes ops@n4 -release-key key -releases "+server.URL+"/good", 0,
		"write the default settings into nodes")
}
