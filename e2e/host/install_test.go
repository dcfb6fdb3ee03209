package host_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/instarhq/instar/e2e/host"
	"github.com/instarhq/instar/e2e/soak"
)

// TestInstallFromTheREADME builds the last commit with goreleaser, as users do. The other tests use a quicker package.
func TestInstallFromTheREADME(t *testing.T) {
	soak.Only(t, soak.Host)
	s := newServers(t, host.Debian13, 1)[0]
	readme, err := os.ReadFile(filepath.Join(s.repository, "README.md"))
	failOn(t, err)
	block := regexp.MustCompile("## Install\n\n```\n(git clone (\\S+).*\n.*)\n(.*)\n```")
	steps := block.FindStringSubmatch(string(readme))
	if steps == nil {
		t.Fatal("the README does not clone, build and install in three lines")
	}

	build := exec.CommandContext(t.Context(), "sh", "-ec", steps[1])
	build.Dir = t.TempDir()
	build.Env = append(os.Environ(),
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url."+s.repository+".insteadOf", "GIT_CONFIG_VALUE_0="+steps[2])
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	bootBare(s)
	failOn(t, s.Copy(s.patiently(), filepath.Join(build.Dir, "instar/instar.deb"), "/home/ops/instar.deb"))
	s.run("chmod a+r /home/ops/instar.deb; su - ops -c '" + steps[3] + "'")
	s.run("systemctl start instard")
	s.awaitScript("the daemon answers", "instar status")
}
