package harness

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// Subtest runs a part of a test with the same daemon.
func (c *Cluster) Subtest(name string, run func(c *Cluster)) {
	c.Run(name, func(t *testing.T) {
		part := *c
		part.T = t
		run(&part)
	})
}

// WantExit runs the client, and checks its exit code and a part of its output.
func (c *Cluster) WantExit(want int, part string, args ...string) {
	c.Helper()
	if code, out := c.Instar(args...); code != want || !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
		c.Errorf("instar %.200q: exit code %d, want %d and %q:\n%.2000s", args, code, want, part, out)
	}
}

// LimitedClient returns a function that runs the client with a deployer's token, and with a value on its standard
// input.
func (c *Cluster) LimitedClient(name string, services ...string) func(args ...string) (string, error) {
	c.Helper()
	create := []string{"token", "create", name, "-role", "deployer", "-o", "json"}
	for _, service := range services {
		create = append(create, "-service", service)
	}
	var created struct{ Text string }
	if err := json.Unmarshal([]byte(c.Must(create...)), &created); err != nil || created.Text == "" {
		c.Fatalf("no token: %v", err)
	}
	return func(args ...string) (string, error) {
		cmd := exec.CommandContext(c.Context(), c.Node.Binary("instar"), args...)
		cmd.Env, cmd.Stdin = append(c.Node.Environment(), "INSTAR_TOKEN="+created.Text), strings.NewReader("set by "+name)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

// AwaitOutput repeats a command until its output has a text.
func (c *Cluster) AwaitOutput(text string, args ...string) {
	c.Helper()
	waittest.For(c, fmt.Sprintf("%q in instar %v", text, args), Sparingly(func() error {
		if _, out := c.Instar(args...); !strings.Contains(out, text) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	}))
}

// Sparingly slows down a check that starts a program, so that a waiting test leaves the processors to the others. An
// attempt waits ten times as long as the one before has taken, but at most a second, and no longer than the test has
// waited so far. So a short wait hardly gets longer.
func Sparingly(check func() error) func() error {
	var first time.Time
	var took time.Duration
	return func() error {
		if first.IsZero() {
			first = time.Now()
		}
		<-time.After(min(10*took, time.Second, time.Since(first)))

		began := time.Now()
		defer func() { took = time.Since(began) }()
		return check()
	}
}

// ApplyDeclarations applies a text, which must succeed.
func (c *Cluster) ApplyDeclarations(text string) {
	c.Helper()
	file := filepath.Join(c.Dir, "declarations.hcl")
	FailOn(c.T, os.WriteFile(file, []byte(text), 0o600))
	c.Must("apply", "-yes", file)
}

// MustContain fails the test if the output lacks one of the parts.
func (c *Cluster) MustContain(out string, parts ...string) {
	c.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			c.Errorf("%q is not in:\n%s", part, out)
		}
	}
}

// MustFail runs a command that must end with exit code 1, and returns its output.
func (c *Cluster) MustFail(args ...string) string {
	c.Helper()
	code, out := c.Instar(args...)
	if code != 1 {
		c.Fatalf("instar %s: exit code %d, want 1\n%s", strings.Join(args, " "), code, out)
	}
	return out
}

// SetSecretValue sets a secret for some services.
func (c *Cluster) SetSecretValue(name, value string, services ...string) {
	c.Helper()
	_, err := c.Node.API.SetSecret(c.Context(), client.Write{}, name, core.NewSecretValue{
		Value: []byte(value), Services: services,
	})
	FailOn(c.T, err)
}

// FailsSaying runs the client, which must fail with all of the parts in its output.
func (c *Cluster) FailsSaying(args []string, parts ...string) {
	c.Helper()
	code, out := c.Instar(args...)
	for _, part := range parts {
		if code != 1 || !strings.Contains(out, part) {
			c.Fatalf("instar %s: exit code %d, want 1 and %q\n%s", strings.Join(args, " "), code, part, out)
		}
	}
}

// Refuses runs the client, which must fail and print the text.
func (c *Cluster) Refuses(text string, args ...string) {
	c.Helper()
	if code, out := c.Instar(args...); code == 0 || !strings.Contains(out, text) {
		c.Errorf("instar %s: exit code %d, want a refusal with %q:\n%s", strings.Join(args, " "), code, text, out)
	}
}
