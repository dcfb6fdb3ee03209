package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// subtest runs a part of a test with the same daemon.
func (c *cluster) subtest(name string, run func(c *cluster)) {
	c.Run(name, func(t *testing.T) {
		part := *c
		part.T = t
		run(&part)
	})
}

// wantExit runs the client, and checks its exit code and a part of its output.
func (c *cluster) wantExit(want int, part string, args ...string) {
	c.Helper()
	if code, out := c.instar(args...); code != want || !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
		c.Errorf("instar %.200q: exit code %d, want %d and %q:\n%.2000s", args, code, want, part, out)
	}
}

// I13: the client does what it says, and says what it has done.
func TestClientKeepsItsRules(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.subtest("JSON is one document", checkDocuments)
	shop := declarationFile(t, greeter("shop", `task "nightly" {
    schedule = "0 3 * * *"
    command  = ["/bin/true"]
  }`))
	c.must("apply", "-yes", shop)
	c.subtest("a plan with a mistake fails", func(c *cluster) {
		c.wantExit(1, "-vra", "plan", shop, "-vra", "a=b")
		c.wantExit(1, "nope", "plan", shop, "-context", "nope")
	})
	c.subtest("functions refuse placeholders", func(c *cluster) {
		for _, value := range []string{`split(":", service.shop.address)[0]`, `replace(service.shop.address, ":", " ")`} {
			file := declarationFile(c.T, greeter("web", fmt.Sprintf("env = { HOST = %s }", value)))
			c.wantExit(1, "known only when an instance is created", "plan", file)
		}
	})
	c.subtest("a commit message is a reason", func(c *cluster) {
		for name, reason := range map[string]string{
			"lines": "Mend it\n\nBecause of OPS-7", "long": strings.Repeat("long", 500),
		} {
			c.wantExit(0, name, "checkpoint", "create", name, "-reason", reason)
			encoded, _ := json.Marshal(reason) // a text can always be encoded
			c.wantExit(0, string(encoded), "checkpoint", "list", "-o", "json")
		}
	})
	c.subtest("changes accept -yes", func(c *cluster) {
		c.wantExit(0, "", "service", "scale", "shop", "1", "-yes")
		c.wantExit(0, "", "checkpoint", "create", "sure", "-yes")
	})
	c.subtest("a huge file is refused", func(c *cluster) {
		file := filepath.Join(c.TempDir(), "report.json")
		failOn(c.T, os.WriteFile(file, nil, 0o600))
		failOn(c.T, os.Truncate(file, 300<<20))
		c.wantExit(1, "limit of 256 MiB", "report", "verify", file)
	})
	c.subtest("a task can be paused", func(c *cluster) {
		c.wantExit(0, "task nightly of shop is paused", "task", "pause", "shop")
		c.wantExit(0, "paused", "task", "list")
		c.wantExit(0, "", "task", "resume", "shop")
		if out := c.must("task", "list"); strings.Contains(out, "paused") {
			c.Errorf("the task is still paused:\n%s", out)
		}
	})
}

// checkDocuments checks the standard output of commands with -o json, on a daemon without services.
func checkDocuments(c *cluster) {
	for line, want := range map[string]string{
		"service list": "[]", "rollout list": "[]", "instance list": "[]", "volume list": "[]", "secret list": "[]",
		"checkpoint list":   "[]",
		"service show nope": `"not_found"`,
	} {
		cmd := exec.CommandContext(c.Context(), c.node.Binary("instar"), append(strings.Fields(line), "-o", "json")...)
		cmd.Env = c.node.Environment()
		out, _ := cmd.Output() // a failure has a document, too
		if !json.Valid(out) || !strings.Contains(string(out), want) {
			c.Errorf("instar %s -o json prints %q, want %s", line, out, want)
		}
	}
}
