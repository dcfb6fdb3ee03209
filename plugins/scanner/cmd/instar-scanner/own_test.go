package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/instarhq/instar/plugins/scanner/advisories"
	"github.com/instarhq/instar/sdk/scan"
)

// madeUpAdvisory has the places for a module, and for the version that fixes it.
const madeUpAdvisory = `{"id": "GO-2027-0001", "modified": "2027-01-01T00:00:00Z", "affected": [{
	"package": {"ecosystem": "Go", "name": %q},
	"ranges": [{"type": "SEMVER", "events": [{"introduced": "1.0.0"}, {"fixed": %q}]}]}]}`

// A program that is built as in a release has a finding until its version has the fix, and is then clean.
func TestProgramsOfInstar(t *testing.T) {
	const instar, sdk = "github.com/instarhq/instar", "github.com/instarhq/instar/sdk"
	w := newWorkshop(t)
	repository, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	program := w.path("instar-traffic-relay")
	w.run(repository, "env", "GOWORK=", "go", "build", "-mod=readonly", "-o", program,
		"-toolexec", "'"+repository+"/packaging/stamp-versions'", "-ldflags", "-s -w -X main.version=1.2.3",
		"./cmd/instar-traffic-relay")

	for i, c := range []struct {
		module, fixed string
		want          []string
	}{
		{instar, "1.2.4", []string{"GO-2027-0001 " + instar + " v1.2.3 fixed in [1.2.4]"}},
		{sdk, "1.2.4", []string{"GO-2027-0001 " + sdk + " v1.2.3 fixed in [1.2.4]"}},
		{instar, "1.2.3", nil},
		{sdk, "1.2.3", nil},
	} {
		name := fmt.Sprint("advisory-", i)
		source := w.files(name, map[string]string{"GO-2027-0001.json": fmt.Sprintf(madeUpAdvisory, c.module, c.fixed)})
		database := w.path(name + "-read")
		if _, err := advisories.Read(filepath.Join(source, "GO-2027-0001.json"), database); err != nil {
			t.Fatal(err)
		}
		if found := findings(t, database, scan.KindFile, program); !slices.Equal(found, c.want) {
			t.Errorf("with %s fixed in %s, the findings are %q, want %q", c.module, c.fixed, found, c.want)
		}
	}
}
