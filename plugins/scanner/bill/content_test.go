package bill

import (
	"testing"

	"github.com/anchore/grype/grype/pkg"
	syftpkg "github.com/anchore/syft/syft/pkg"
)

// An advisory may concern only one architecture.
func TestBillKeepsTheArchitecture(t *testing.T) {
	found := []pkg.Package{
		{Name: "with an epoch", Type: syftpkg.RpmPkg, Arch: "aarch64", Metadata: pkg.RpmMetadata{Epoch: new(1)}},
		{Name: "without", Type: syftpkg.RpmPkg, Arch: "noarch"},
		{Name: "of Alpine", Type: syftpkg.ApkPkg, Arch: "x86_64"},
	}
	kept := content(found, pkg.Context{}, nil).Matchable()

	for i, want := range found {
		if kept[i].Arch != want.Arch {
			t.Errorf("%s has the architecture %q, want %q", want.Name, kept[i].Arch, want.Arch)
		}
	}
	if rpm, _ := kept[0].Metadata.(pkg.RpmMetadata); rpm.Epoch == nil {
		t.Error("the epoch is lost")
	}
}
