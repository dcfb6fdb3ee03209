package guides

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestGoInstall simulates a release: it installs the programs with go install from a repository with the sources of the
// working tree, and runs a service with them.
func TestGoInstall(t *testing.T) {
	soak.Only(t, soak.Full) // compiles all packages of the daemon again
	t.Parallel()
	source, bin := t.TempDir(), t.TempDir()
	git := func(args ...string) string {
		// The same sources give the same commit, so its packages are compiled only once.
		return harness.Execute(t, "env", append([]string{
			"GIT_AUTHOR_DATE=2020-01-01T00:00:00Z", "GIT_COMMITTER_DATE=2020-01-01T00:00:00Z",
			"git", "-C", source, "-c", "user.name=x", "-c", "user.email=x@x.example",
		}, args...)...)
	}
	git("init", "-q", "-b", "main")
	git("--git-dir="+filepath.Join(source, ".git"), "--work-tree="+harness.Built.Repository, "add", "--all")
	git("commit", "-q", "-m", "sources")
	git("reset", "-q", "--hard")
	harness.Execute(t, filepath.Join(source, "packaging", "require-sdk"))
	git("commit", "-q", "-a", "-m", "require the sdk")
	commit := strings.TrimSpace(git("rev-parse", "--short=12", "HEAD"))

	// With the flags of the other binaries, the dependencies are in the build cache.
	install := exec.CommandContext(t.Context(), filepath.Join(source, "packaging", "from-clone"), "go", "install",
		"-trimpath", "-ldflags=-s -w", "-modcacherw")
	for _, name := range []string{"instar", "instard", "instar-compute-process", "instar-traffic-proxy"} {
		install.Args = append(install.Args, "github.com/instarhq/instar/cmd/"+name+"@latest")
	}
	install.Dir, install.Env = bin, append(os.Environ(), "GOBIN="+bin, "CGO_ENABLED=0")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(install.Args[1:], " "), err, out)
	}
	forget(t, filepath.Join(bin, "instar"))

	c := harness.StartCluster(t, node.Options{Bin: bin}, func(string) {})
	c.Deploy("version=1")
	if got := harness.Fetch(t, "http://"+c.Listen+"/api/identity"); !strings.Contains(got, `"version":"1"`) {
		t.Errorf("the shop says %s", got)
	}
	if out := c.Must("version"); strings.Count(out, "-"+commit) != 2 {
		t.Errorf("client and daemon are of %s, and say\n%s", commit, out)
	}
}

// forget removes the modules of the test repository from the module cache, which all tests share.
func forget(t *testing.T, program string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	harness.FailOn(t, err)
	cache := strings.TrimSpace(harness.Execute(t, "go", "env", "GOMODCACHE"))
	for _, module := range append(info.Deps, &info.Main) {
		if !strings.HasPrefix(module.Path, "github.com/instarhq/instar") {
			continue
		}
		harness.FailOn(t, os.RemoveAll(filepath.Join(cache, module.Path+"@"+module.Version)))
		files, err := filepath.Glob(filepath.Join(cache, "cache", "download", module.Path, "@v", module.Version+".*"))
		harness.FailOn(t, err)
		for _, file := range files {
			harness.FailOn(t, os.Remove(file))
		}
	}
}
