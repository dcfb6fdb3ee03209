package access

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// I13: the client does what it says, and says what it has done.
func TestClientKeepsItsRules(t *testing.T) {
	t.Parallel()
	c := harness.NewCluster(t)
	c.Subtest("JSON is one document", checkDocuments)
	shop := harness.DeclarationFile(t, harness.Greeter("shop", `task "nightly" {
    schedule = "0 3 * * *"
    command  = ["/bin/true"]
  }`))
	c.Must("apply", "-yes", shop)
	c.Subtest("a plan with a mistake fails", func(c *harness.Cluster) {
		c.WantExit(1, "-vra", "plan", shop, "-vra", "a=b")
		c.WantExit(1, "nope", "plan", shop, "-context", "nope")
	})
	c.Subtest("functions refuse placeholders", func(c *harness.Cluster) {
		for _, value := range []string{`split(":", service.shop.address)[0]`, `replace(service.shop.address, ":", " ")`} {
			file := harness.DeclarationFile(c.T, harness.Greeter("web", fmt.Sprintf("env = { HOST = %s }", value)))
			c.WantExit(1, "known only when an instance is created", "plan", file)
		}
	})
	c.Subtest("a commit message is a reason", func(c *harness.Cluster) {
		for name, reason := range map[string]string{
			"lines": "Mend it\n\nBecause of OPS-7", "long": strings.Repeat("long", 500),
		} {
			c.WantExit(0, name, "checkpoint", "create", name, "-reason", reason)
			encoded, _ := json.Marshal(reason) // a text can always be encoded
			c.WantExit(0, string(encoded), "checkpoint", "list", "-o", "json")
		}
	})
	c.Subtest("changes accept -yes", func(c *harness.Cluster) {
		c.WantExit(0, "", "service", "scale", "shop", "1", "-yes")
		c.WantExit(0, "", "checkpoint", "create", "sure", "-yes")
	})
	c.Subtest("a huge file is refused", func(c *harness.Cluster) {
		file := filepath.Join(c.TempDir(), "report.json")
		harness.FailOn(c.T, os.WriteFile(file, nil, 0o600))
		harness.FailOn(c.T, os.Truncate(file, 300<<20))
		c.WantExit(1, "limit of 256 MiB", "report", "verify", file)
	})
	c.Subtest("a task can be paused", func(c *harness.Cluster) {
		c.WantExit(0, "task nightly of shop is paused", "task", "pause", "shop")
		c.WantExit(0, "paused", "task", "list")
		c.WantExit(0, "", "task", "resume", "shop")
		if out := c.Must("task", "list"); strings.Contains(out, "paused") {
			c.Errorf("the task is still paused:\n%s", out)
		}
	})
}

// checkDocuments checks the standard output of commands with -o json, on a daemon without services.
func checkDocuments(c *harness.Cluster) {
	for line, want := range map[string]string{
		"service list": "[]", "rollout list": "[]", "instance list": "[]", "volume list": "[]", "secret list": "[]",
		"checkpoint list":   "[]",
		"service show nope": `"not_found"`,
	} {
		cmd := exec.CommandContext(c.Context(), c.Node.Binary("instar"), append(strings.Fields(line), "-o", "json")...)
		cmd.Env = c.Node.Environment()
		out, _ := cmd.Output() // a failure has a document, too
		if !json.Valid(out) || !strings.Contains(string(out), want) {
			c.Errorf("instar %s -o json prints %q, want %s", line, out, want)
		}
	}
}
