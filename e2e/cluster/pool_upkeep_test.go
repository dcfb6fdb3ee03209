package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

// withOldPackages makes localSSH show machines that have version 1 of a package, and writes the package of version 2.
const withOldPackages = `program() { printf '#!/bin/sh\n%s\n' "$2" >$1; chmod +x $1; }
	program sudo 'shift; exec "$@"'; program systemctl 'echo active'
	program dpkg 'case $* in *--compare*) exit 1;; *) echo amd64;; esac'
	program dpkg-query 'case $* in *Version*) echo 1;; esac'
	umask 022; mkdir -p p/DEBIAN
	printf 'Package: instar\nVersion: 2\nArchitecture: amd64\nMaintainer: m\nDescription: d\n' >p/DEBIAN/control
	dpkg-deb -b p new.deb`

// overSSH runs a command that reaches the hosts through localSSH.
func (s *poolSite) overSSH(home, line string) string {
	s.T.Helper()
	cmd := exec.CommandContext(s.Ctx, filepath.Join(harness.Built.Bin, "instar"), strings.Fields(line)...)
	cmd.Dir, cmd.Env = home, []string{"HOME=" + home, "PATH=" + home + ":" + harness.Built.Bin + ":" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	s.T.Logf("$ instar %s\n%s", line, out)
	harness.FailOn(s.T, err)
	return string(out)
}

func (s *poolSite) prepareSSH() (home string) {
	home = s.T.TempDir()
	harness.FailOn(s.T, os.WriteFile(filepath.Join(home, "ssh"), []byte(localSSH), 0o700))
	harness.ScriptIn(s.T, home, withOldPackages)
	for i, n := range s.Nodes {
		harness.ScriptIn(s.T, home, fmt.Sprintf(`mkdir -p %s/systemd/system
			(echo 'data_dir = %[2]q'; cat %[2]s.hcl) >%[1]s/instard.hcl`, s.Names[i], n.DataDir()))
	}
	return home
}

// The commands that look after machines leave those of a pool out, and say so. A patch of the hosts fails no request.
func TestUpkeepBesideAPool(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "restic")
	s := openPoolSite(t, poolLimit)
	defer s.LogIfFailed()
	s.pool.Min, s.pool.Max = 2, 2
	s.release("first")
	machines := s.awaitMachines(2)
	customers := s.serve(2, small, 0, 1)

	home := s.prepareSSH()
	s.overSSH(home, "cluster configure -pull nodes ops@n1 n2 n3")
	// -force skips a check that needs data_dir in the settings with which the hosts have started.
	for _, line := range []string{"cluster configure -plan -force nodes", "cluster upgrade -plan new.deb"} {
		out := s.overSSH(home, line+" ops@n1 n2 n3")
		if !strings.Contains(out, "the pool workers are left out") || strings.Contains(out, machines[0]) {
			t.Errorf("%s does not leave the machines out", line)
		}
	}

	saved := s.Must("backup", "init", filepath.Join(s.Dir, "repository"), "-password-file", s.File("a long password")) +
		s.Must("backup", "create")
	isMachineUnknown := regexp.MustCompile(`[!,] node workers-`).MatchString(s.show("vulnerabilities"))
	if isMachineUnknown || strings.Contains(saved, machines[0]) {
		t.Errorf("a machine lacks restic and the scanner, and needs neither:\n%s", saved)
	}
	s.show("cluster", "check")
	if out := s.show("backup", "drill"); !strings.Contains(out, "it is a pool") {
		t.Error("the drill does not skip the pool")
	}
	if now := s.awaitMachines(2); !slices.Equal(now, machines) {
		t.Errorf("the machines were %v, and are %v", machines, now)
	}

	// Each route is on one host. The command restarts nothing, so the routes go on.
	out := s.show("patch", "run", "-nodes", "-yes", "-interrupt", "n1", "n2", "n3", machines[0])
	if strings.Count(out, "patched") < 3 || !strings.Contains(out, "instar patch run workers -derive") {
		t.Error("the patch must update the hosts, and name the command for the machine")
	}
	wantDisjoint(t, machines, s.awaitMachines(2))
	customers.Leave(t)
}
