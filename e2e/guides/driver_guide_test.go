package guides

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
)

// guide follows docs/drivers/guide.md in a shell, in a separate directory.
type guide struct {
	*harness.Shell
	text string
	here *strings.Replacer
	dir  string // replaces /tmp/instar-guide
}

const guideFile = "docs/drivers/guide.md"

func newGuide(t *testing.T) *guide {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(harness.Built.Repository, guideFile))
	harness.FailOn(t, err)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	listen, err := node.FreeAddress()
	harness.FailOn(t, err)
	g := &guide{dir: filepath.Join(dir, "guide")}
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(g.dir, "data")); err == nil { // the test has stopped early
			out, err := exec.Command(filepath.Join(harness.Built.Bin, "instard"), "teardown",
				"-yes", "-data-dir", filepath.Join(g.dir, "data")).CombinedOutput()
			if err != nil {
				t.Errorf("teardown: %v\n%s", err, out)
			}
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	g.Shell = harness.NewShell(t, "PATH="+harness.Built.Bin+":"+os.Getenv("PATH"))
	g.here = strings.NewReplacer("/tmp/instar-guide", g.dir, "~/instar", harness.Built.Repository, "127.0.0.1:8080",
		listen)
	g.text = g.here.Replace(string(data))
	return g
}

// follow runs the commands of a section and compares their output with the guide.
func (g *guide) follow(title string, least int) {
	g.Helper()
	steps := harness.StepsOf(g.T, guideFile, title)
	if len(steps) < least {
		g.Fatalf("%s, %s: there are %d steps only", guideFile, title, len(steps))
	}
	for _, s := range steps {
		s.Command = g.here.Replace(s.Command)
		for i := range s.Output {
			s.Output[i] = g.here.Replace(s.Output[i])
		}
		g.files()
		began := time.Now()
		status, out := g.Type(s.Command)
		if status != "0" {
			g.Fatalf("$ %s\nexit status %s\n%s", s.Command, status, out)
		}
		if !s.Pattern().MatchString(out) {
			g.Errorf("$ %s\nprinted\n%s\nthe guide promises\n%s", s.Command, out, strings.Join(s.Output, "\n"))
		}
		if strings.HasPrefix(s.Command, "instard -config") {
			g.awaitDaemon()
		}
		g.Logf("%.1fs $ %s", time.Since(began).Seconds(), s.Command)
	}
}

// files writes the files that the guide shows, when their directory exists.
func (g *guide) files() {
	g.Helper()
	for _, block := range strings.Split(g.text, "```hcl\n")[1:] {
		block, _, _ = strings.Cut(block, "```")
		name, _, _ := strings.Cut(strings.TrimPrefix(block, "# "), "\n")
		if _, err := os.Stat(filepath.Dir(name)); err != nil {
			continue
		}
		harness.FailOn(g.T, os.WriteFile(name, []byte(block), 0o600))
	}
}

// awaitDaemon waits for the daemon, because the test is faster than a user.
func (g *guide) awaitDaemon() {
	g.Helper()
	api, err := client.New("unix://" + filepath.Join(g.dir, "data", "instar.sock"))
	harness.FailOn(g.T, err)
	defer api.Close()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(harness.Patience); ; <-tick.C {
		drivers, err := api.Drivers(g.Context(), client.List{})
		if err == nil && len(drivers.Items) > 0 {
			return
		}
		if time.Now().After(end) {
			log, _ := os.ReadFile(filepath.Join(g.dir, "instard.log")) // details for the error message
			g.Fatalf("the guide's instard does not answer: %v\n%s", err, log)
		}
	}
}

// scriptDriver builds the example driver in JavaScript outside of the repository, with only the .proto files of
// instar. It runs the conformance suite as described in the guide, and no check may fail.
func scriptDriver(t *testing.T) (binary, app string) {
	t.Helper()
	g := newGuide(t)
	harness.FailOn(t, os.MkdirAll(g.dir, 0o700))
	g.follow("In another language", 6)
	dir := filepath.Join(g.dir, "instar-compute-script")
	return filepath.Join(dir, "dist", "instar-compute-script"), filepath.Join(dir, "test", "app.mjs")
}
