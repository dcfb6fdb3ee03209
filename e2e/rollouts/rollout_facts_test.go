package rollouts

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// declareScript returns a file with a service that runs a script, and is healthy while the file "up" exists.
func declareScript(t *testing.T, script, more string) string {
	return harness.Declare(t, fmt.Sprintf(`service "web" {
		compute "process" { command = ["/bin/sh", "-c", %q] }
		health "command" {
			command     = ["/bin/sh", "-c", "test -e up"]
			interval    = "200ms"
			healthy_for = "200ms"
		}
		%s
	}`, script+"; exec sleep 9999", more))
}

func mustLack(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if strings.Contains(out, part) {
			t.Errorf("want no %q in:\n%s", part, out)
		}
	}
}

func TestApplyShowsTheLastLinesOfASlowStart(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	set := exec.Command(c.Node.Binary("instar"), "secret", "set", "db", "-service", "web")
	set.Env, set.Stdin = c.Node.Environment(), strings.NewReader("open-sesame-42")
	harness.FailOn(t, set.Run())

	apply := exec.CommandContext(t.Context(), c.Node.Binary("instar"), "apply", "-yes", "-timeout", "3m",
		declareScript(t, "echo the database refuses $WORD", "env = { WORD = secret.db }"))
	apply.Env = c.Node.Environment()
	out, err := apply.StdoutPipe()
	harness.FailOn(t, err)
	harness.FailOn(t, apply.Start())
	t.Cleanup(func() { _ = apply.Wait() }) // the end of the test kills it

	const cause = "| the database refuses"
	said := ""
	for lines := bufio.NewScanner(out); !strings.Contains(said, cause) && lines.Scan(); {
		said += lines.Text() + "\n"
	}
	t.Log(said)
	c.MustContain(said, cause)
	mustLack(t, said, "sesame")
	c.MustContain(c.Must("rollout", "show", "web/1"), cause)
	c.MustContain(c.Must("status", "web"), cause)
}

func TestI13HintsAndEventsOfOvertakenReleases(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	const quick = `rollout { bake = "0s" }`
	apply := func(script string, flags ...string) {
		c.Must(append([]string{"apply", "-yes", declareScript(t, script, quick)}, flags...)...)
	}

	apply("echo 1", "-detach")
	apply("touch up 2")
	apply("echo 3", "-detach")
	apply("touch up 4")

	apply("echo 5", "-detach")
	apply("touch up 4")
	c.MustContain(c.Must("events"), "web/5 has ended early: revision 4 was applied again")
	c.MustContain(c.Must("rollout", "watch", "web/2"), "a later rollout has given the traffic to revision 4")
	_, refusal := c.Instar("rollout", "abort", "web/4")
	c.MustContain(refusal, "instar rollback web -to 2")
	c.MustContain(c.Must("rollback", "web", "-to", "3", "-detach"), "revision 3 has never served")
}

func TestI13NoHintOffersAFirstRevisionThatHasFailed(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	const bake = `rollout { bake = %q }`
	up := filepath.Join(c.Dir, "up")
	harness.FailOn(t, os.WriteFile(up, nil, 0o600))
	c.Must("apply", "-yes", "-detach", declareScript(t, "ln -s "+up, fmt.Sprintf(bake, "10m")))
	c.AwaitOutput("is watched", "events")
	harness.FailOn(t, os.Remove(up))
	c.AwaitOutput("has failed, but revision 1 has the traffic", "events")

	c.Must("apply", "-yes", "-detach", declareScript(t, "echo 2", fmt.Sprintf(bake, "0s")))
	c.Must("apply", "-yes", declareScript(t, "touch up 3", fmt.Sprintf(bake, "0s")))
	_, refusal := c.Instar("rollout", "abort", "web/3")
	c.MustContain(refusal, "instar service history web")
	mustLack(t, refusal, "instar rollback")
	c.MustContain(c.Must("rollback", "web", "-detach"), "revision 1 has failed before")
}

func TestThePlanSaysThatAnUploadIsNotPatched(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := harness.NewCluster(t)
	folder := t.TempDir()
	harness.FailOn(t, os.WriteFile(filepath.Join(folder, "page"), []byte("hello"), 0o600))
	file := declareScript(t, "touch up", fmt.Sprintf(`artifact { source = %q }
		patch { auto = "high" }`, folder))

	const warning = "NOT patched automatically"
	_, plan := c.Instar("plan", "-upload", file)
	c.MustContain(plan, warning, "was uploaded")
	c.Must("apply", "-yes", "-upload", "-detach", file)
	c.MustContain(c.Must("events"), warning)
}
