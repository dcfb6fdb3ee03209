package guides

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestTerraformPage runs the commands of docs/drivers/terraform.md. Only the directories and the port differ.
func TestTerraformPage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	data := filepath.Join(dir, "instar")
	port, err := node.FreePort()
	harness.FailOn(t, err)
	harness.FailOn(t, os.CopyFS(filepath.Join(dir, "examples"),
		os.DirFS(filepath.Join(harness.Built.Repository, "examples", "terraform"))))
	example := filepath.Join(dir, "examples", "site.hcl")
	text, err := os.ReadFile(example)
	harness.FailOn(t, err)
	here := strings.NewReplacer("/tmp/", dir+"/", "$PWD/examples", dir+"/examples", "examples/terraform/site.hcl",
		example, "127.0.0.1:8080", fmt.Sprintf("127.0.0.1:%d", port))
	harness.FailOn(t, os.WriteFile(example, []byte(here.Replace(string(text))), 0o600))
	shell := harness.NewShell(t,
		"PATH="+harness.Built.Bin+":"+filepath.Dir(harness.DevelopmentTool(t, "tofu"))+":"+os.Getenv("PATH"))
	t.Cleanup(func() { // also if the test stops early
		shell.Type("kill %1; wait")
		if out, err := exec.Command(filepath.Join(harness.Built.Bin, "instard"), "teardown",
			"-yes", "-data-dir", data).CombinedOutput(); err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
		harness.FailOn(t, os.RemoveAll(dir))
	})
	for _, s := range harness.Tour(t, "docs/drivers/terraform.md", "Try it", 7) {
		s.Command = here.Replace(s.Command)
		status, out := shell.Type(s.Command)
		if status != "0" || !s.Pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.Command, status, out, strings.Join(s.Output, "\n"))
		}
		if strings.HasPrefix(s.Command, "export ") { // a test is faster than a user
			shell.Type("until instar status > /dev/null 2>&1; do sleep 0.1; done")
		}
	}
}
