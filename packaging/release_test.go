package packaging

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

// withLibrary lets the small checkout link a module, whose licence is the file $LICENCE.
const withLibrary = `mkdir library; cp "$LICENCE" library/LICENSE; echo 'Ask the librarian.' >library/NOTICE
	echo 'module example.com/library' >library/go.mod; echo 'package library' >library/library.go
	printf 'require example.com/library v1.0.0\nreplace example.com/library => ./library\n' >>go.mod
	echo 'package main; import _ "example.com/library"' >cmd/instar/library.go
	commit`

func TestReleaseIsReproducibleAndHasItsLicences(t *testing.T) {
	soak.Only(t)
	dir := t.TempDir()
	t.Setenv("PROGRAMS", "instar")
	t.Setenv("PLATFORMS", "linux/amd64 darwin/arm64")
	shell(t, dir, smallCheckout+"\nLICENCE=$REPOSITORY/LICENSE; "+withLibrary)

	// The second checkout has another path, and other times.
	sums := shell(t, dir, `git clone -q source "another place"; find "another place" -exec touch -h -d 2001-01-01 {} +
		(cd source; "$REPOSITORY/packaging/build" 1.0.0 ../first >&2)
		(cd "another place"; "$REPOSITORY/packaging/build" 1.0.0 ../second >&2)
		diff first/checksums.txt second/checksums.txt >&2; cat first/checksums.txt`)
	for _, kind := range []string{".deb", ".rpm", "linux_amd64.tar.gz", "darwin_arm64.tar.gz"} {
		if !strings.Contains(sums, kind) {
			t.Errorf("no %s was compared:\n%s", kind, sums)
		}
	}

	for _, unpack := range []string{
		`dpkg-deb --fsys-tarfile first/*.deb | tar -xO ./usr/share/doc/instar/third-party-licences.txt`,
		`tar -xOf first/*darwin*.tar.gz --wildcards '*/third-party-licences/instar.txt'`,
	} {
		text := shell(t, dir, unpack)
		for _, want := range []string{"example.com/library/LICENSE", "Ask the librarian.", "The Go Authors"} {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %q", unpack, want)
			}
		}
	}
}

func TestBadLicenceFailsTheBuild(t *testing.T) {
	soak.Only(t)
	t.Setenv("PROGRAMS", "instar")
	t.Setenv("PLATFORMS", "linux/amd64")
	for _, licence := range []string{"/usr/share/common-licenses/GPL-3", "README.md"} {
		t.Setenv("LICENCE", licence)
		out := shell(t, t.TempDir(), smallCheckout+"\n"+withLibrary+`
			fails "$REPOSITORY/packaging/build" 1.0.0 ../dist 2>&1`)
		if !strings.Contains(out, "example.com/library") {
			t.Errorf("with %s, the build says: %s", licence, out)
		}
	}
}
