package setup

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestInstallationWaitsForTheLockOfDpkg(t *testing.T) {
	need.Program(t, "dpkg")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	dir := t.TempDir()
	build := exec.Command("sh", "-ec", `umask 022; mkdir -p p/DEBIAN root/var/lib/dpkg; touch p/installed
		printf 'Package: probe\nVersion: 1\nArchitecture: all\nMaintainer: m\nDescription: d\n' >p/DEBIAN/control
		dpkg-deb -b p p.deb >&2; cat p.deb`)
	build.Dir = dir
	deb, err := build.Output()
	must(err)

	lock, err := os.Create(filepath.Join(dir, "root/var/lib/dpkg/lock-frontend"))
	must(err)
	must(syscall.FcntlFlock(lock.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK}))

	// The script must leave this machine alone.
	script := strings.NewReplacer("/var/tmp", dir, "/run", dir,
		" dpkg ", " dpkg --force-not-root,bad-path --log=/dev/null --root="+dir+"/root ").Replace(installScript)
	run := func() (string, error) {
		cmd := exec.Command("sh", "-ec", script, "sh", "deb", fmt.Sprintf("%x", sha256.Sum256(deb)))
		cmd.Env, cmd.Stdin, cmd.Stderr = append(os.Environ(), "LC_ALL=C"), bytes.NewReader(deb), t.Output()
		out, err := cmd.Output()
		return string(out), err
	}

	hasWaited := false
	must(repeatWhileLocked(t.Context(), run, func() { hasWaited = lock.Close() == nil }))
	if _, err := os.Stat(filepath.Join(dir, "root/installed")); err != nil || !hasWaited {
		t.Errorf("has waited: %t; %v", hasWaited, err)
	}
}

// rpm 6 has this level of verification by default.
func TestInstallationWhereRPMDemandsSignatures(t *testing.T) {
	soak.Only(t)
	need.Root(t)
	need.Program(t, "rpmbuild")

	dir := t.TempDir()
	strict := "rpm --root " + dir + "/root -D '_pkgverify_level all' "
	script := strings.NewReplacer("/var/tmp", dir, "/run", dir, "-- rpm ", "-- "+strict).Replace(installScript)
	cmd := exec.Command("sh", "-ec", `
		printf 'Name: probe\nVersion: 1\nRelease: 1\nSummary: s\nLicense: l\n%%description\n%%files\n' >p.spec
		rpmbuild -D "_topdir $PWD" -bb p.spec; mv RPMS/*/*.rpm p.rpm
		`+strict+`-U p.rpm 2>&1 | grep 'no signature'
		sh -ec "$0" sh rpm "$(sha256sum <p.rpm | cut -c 1-64)" <p.rpm
		`+strict+`-q probe`, script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "LC_ALL=C", "HOME="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
