package machine

import (
	"debug/buildinfo"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestOwnProgramsAreScanned(t *testing.T) {
	bin := rootWith(t, map[string]string{"instard": "replaced by an upgrade", "instard.hcl": "not a program"})
	self, err := os.Executable()
	if err := errors.Join(err, os.Symlink(self, filepath.Join(bin, "instar-traffic-proxy")),
		os.Symlink(self, filepath.Join(bin, "other"))); err != nil {
		t.Fatal(err)
	}
	programs := programsBeside(filepath.Join(bin, "instard"))
	root, into := rootWith(t, debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", nil)), t.TempDir()
	copied, err := copyPackages(root, into, programs...)
	if err != nil || len(programs) != 2 {
		t.Fatalf("%d programs, error %v", len(programs), err)
	}
	for _, name := range []string{"instard", "instar-traffic-proxy"} {
		if _, err := buildinfo.ReadFile(filepath.Join(into, programsDir, name)); err != nil {
			t.Error(err)
		}
	}
	if digest, err := digestOf(root, programs...); err != nil || digest != copied {
		t.Errorf("the digest is %s, that of the copy %s, error %v", digest, copied, err)
	}
	before := databaseSignature(root, programs...)
	programs[0].build += "dep\texample.com/module\tv1.0.1\n"
	if digest, err := digestOf(root, programs...); err != nil || digest == copied ||
		databaseSignature(root, programs...) == before {
		t.Errorf("another version of a program is not noticed, error %v", err)
	}
}
