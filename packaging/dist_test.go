package packaging

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// smallCheckout has the files of the packages, and a client that compiles in seconds for all platforms.
const smallCheckout = `mkdir -p source/cmd/instar; cd source
	cp -r "$REPOSITORY"/{.goreleaser.yml,LICENSE,README.md,docs,packaging,examples} .
	echo '## 1.0.0 (unreleased)' >CHANGELOG.md
	printf 'module small\ngo 1.24\n' >go.mod
	echo 'package main; var version string; func main() { println(version) }' >cmd/instar/main.go
	git init -q; commit`

// The package managers work in a folder of the test, and know only its server.
const (
	withApt = `rm -rf apt; mkdir -p apt/{etc/apt/{apt.conf,preferences}.d,var/lib/apt/lists,var/cache/apt}; cd apt
		echo "deb [signed-by=$PWD/../www/instar.asc] $INSTAR_RELEASES/releases ./" >etc/apt/sources.list
		echo "Dir \"$PWD\"; APT::Sandbox::User root; APT::Architectures { amd64; arm64; };
			Acquire::http::Proxy DIRECT;" >apt.conf
		export APT_CONFIG=$PWD/apt.conf PATH=${PATH#"${INSTAR_TEST_ONLINE:-}:"} # in the network of the test
		`
	withDnf = `rm -rf dnf; install() { dnf -qy --installroot "$PWD/dnf/$1" --releasever 1 --forcearch "$1" \
		--setopt "reposdir=$PWD/www" --setopt tsflags=noscripts install instar; }
		`
)

// apt, dnf and gpg judge the folder of `make dist`.
func TestDist(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Program(t, "dnf")
	dir := t.TempDir()
	server := httptest.NewServer(http.FileServer(http.Dir(dir + "/www")))
	t.Cleanup(server.Close)
	t.Setenv("INSTAR_RELEASES", server.URL)
	t.Setenv("INSTAR_SIGNING_KEY", dir+"/key")
	t.Setenv("PROGRAMS", "instar")

	version := shell(t, dir, smallCheckout+`; packaging/new-key ../key; fails packaging/new-key ../key; packaging/version`)
	t.Setenv("V", version)
	shell(t, dir+"/source", `dist=$REPOSITORY/packaging/dist
		INSTAR_SIGNING_KEY=LICENSE fails "$dist" $V ../www
		INSTAR_RELEASES= fails "$dist" $V ../www
		PLATFORMS=linux/amd46 fails "$REPOSITORY/packaging/build" $V ../www
		"$dist" $V ../www
		fails "$dist" $V ../www
		INSTAR_SIGNING_KEY=../www/instar.asc fails "$dist" $V ../other`)

	expect := func(script, want string) {
		t.Helper()
		if got := shell(t, dir, script); !strings.Contains(got, want) {
			t.Errorf("%s\nprints %q, want %q", script, got, want)
		}
	}
	expect(`gpg --homedir . --dearmor <www/instar.asc >public.gpg; test -s www/index.html; cd www/releases/$V
		gpgv --keyring ../../../public.gpg checksums.txt.asc checksums.txt; sha256sum -c checksums.txt`, "darwin_amd64: OK")
	expect(withDnf+`install x86_64; install aarch64; go version -m dnf/aarch64/usr/bin/instar`, "GOARCH=arm64")

	// The packages before 1.0.0 had versions such as the first one.
	expect(withApt+`apt-get -qq update; apt-get -qq download instar:amd64 instar:arm64; v=$(dpkg-deb -f *arm64.deb Version)
		dpkg --compare-versions 0.0.1~git.1798800000.g61ad43d0 lt $v; dpkg --compare-versions $v lt 1.0.0
		echo $v`, strings.Replace(version, "-", "~", 1))

	expect(`INSTAR_INSTALL_DIR="my bin" sh www/install.sh >&2; "my bin/instar" 2>&1`, version)
	expect(`mkdir mac; echo '[ $1 = -s ] && echo Darwin || echo arm64' >mac/uname; chmod +x mac/uname
		PATH=$PWD/mac:$PATH INSTAR_INSTALL_DIR=mac sh www/install.sh; go version -m mac/instar`, "GOOS=darwin")

	shell(t, dir, `truncate -s -1 www/releases/$V/instar*`)
	expect(`INSTAR_INSTALL_DIR=none fails sh www/install.sh 2>&1; test ! -e none`, "wrong checksum")
	shell(t, dir, `cd www/releases; sed -i 's/Origin: instar/Origin: other/' InRelease; echo >>repodata/repomd.xml`)
	expect(withApt+`fails apt-get -qq update 2>&1`, "is not signed")
	expect(withDnf+`fails install x86_64 2>&1`, "signature")
}
