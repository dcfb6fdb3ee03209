package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestTerraformPage runs the commands of docs/drivers/terraform.md. Only the directories and the port differ.
func TestTerraformPage(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	dir, err := node.TempDir()
	failOn(t, err)
	data := filepath.Join(dir, "instar")
	port, err := node.FreePort()
	failOn(t, err)
	failOn(t, os.CopyFS(filepath.Join(dir, "examples"),
		os.DirFS(filepath.Join(built.repository, "examples", "terraform"))))
	example := filepath.Join(dir, "examples", "site.hcl")
	text, err := os.ReadFile(example)
	failOn(t, err)
	here := strings.NewReplacer("/tmp/", dir+"/", "$PWD/examples", dir+"/examples", "examples/terraform/site.hcl",
		example, "127.0.0.1:8080", fmt.Sprintf("127.0.0.1:%d", port))
	failOn(t, os.WriteFile(example, []byte(here.Replace(string(text))), 0o600))
	shell := newShell(t, "PATH="+built.bin+":"+filepath.Dir(developmentTool(t, "tofu"))+":"+os.Getenv("PATH"))
	t.Cleanup(func() { // also if the test stops early
		shell.run("kill %1; wait")
		if out, err := exec.Command(filepath.Join(built.bin, "instard"), "teardown",
			"-yes", "-data-dir", data).CombinedOutput(); err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
		failOn(t, os.RemoveAll(dir))
	})
	for _, s := range tour(t, "docs/drivers/terraform.md", "Try it", 7) {
		s.command = here.Replace(s.command)
		status, out := shell.run(s.command)
		if status != "0" || !s.pattern().MatchString(out) {
			t.Fatalf("$ %s\nexit status %s, printed\n%s\nthe page promises\n%s",
				s.command, status, out, strings.Join(s.output, "\n"))
		}
		if strings.HasPrefix(s.command, "export ") { // a test is faster than a user
			shell.run("until instar status > /dev/null 2>&1; do sleep 0.1; done")
		}
	}
}
