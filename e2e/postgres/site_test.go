package postgres

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/machine"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/patroni"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// commandLimit is the time limit of what an operator types at once.
const commandLimit = 12 * time.Minute

// site is a patroni.Site whose errors end the test.
type site struct {
	*testing.T
	*patroni.Site
	writer *patroni.Writer
}

// openSite starts the machines, without the example.
func openSite(t *testing.T, options patroni.Options) *site {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	return openAnotherSite(t, options)
}

// openAnotherSite is openSite for a test that has its processor already.
func openAnotherSite(t *testing.T, options patroni.Options) *site {
	t.Helper()
	options.Bin = harness.Built.Bin
	return openMachines(t, options)
}

// openBareSite starts machines on which the module's scripts run without instar.
func openBareSite(t *testing.T) *site {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	return openMachines(t, patroni.Options{})
}

func openMachines(t *testing.T, options patroni.Options) *site {
	t.Helper()
	opened, err := patroni.Open(t.Context(), options)
	t.Cleanup(func() { harness.FailOn(t, opened.Close()) })
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			node.SaveLogs(t, []byte(opened.Logs()))
		}
	})
	return &site{T: t, Site: opened}
}

func (s *site) must(err error) {
	s.Helper()
	harness.FailOn(s.T, err)
}

// step runs a subtest on the same machines.
func (s *site) step(name string, run func(*site)) {
	s.Run(name, func(t *testing.T) { run(&site{T: t, Site: s.Site, writer: s.writer}) })
}

func (s *site) shell(script string) string {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), commandLimit)
	defer cancel()

	out, err := s.Shell(ctx, script)
	s.must(err)
	s.Logf("%s $ %s\n%s", time.Now().Format(time.TimeOnly), script, out)
	return out
}

const applying = "instar apply . -yes"

// apply writes the site's declaration, and applies it.
func (s *site) apply() {
	s.Helper()
	s.must(s.Declare())
	s.shell(applying)
}

// wantWords wants texts in an output, however its lines are broken.
func (s *site) wantWords(out string, texts ...string) {
	s.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			s.Errorf("the output lacks %q", text)
		}
	}
}

func (s *site) query(statement string) string {
	s.Helper()
	value, err := s.Query(s.Context(), statement)
	s.must(err)
	return value
}

func (s *site) asSuperuser(statement string) string {
	s.Helper()
	value, err := s.QueryAsSuperuser(s.Context(), statement)
	s.must(err)
	return value
}

// awaitTrue repeats a query once a second.
func (s *site) awaitTrue(statement string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), commandLimit)
	defer cancel()

	for {
		value, err := s.Query(ctx, statement)
		if value == "true" {
			return
		}
		if retry.Pause(ctx, time.Second) != nil {
			s.Fatalf("%s: %q, %v", statement, value, err)
		}
	}
}

// wantFailure runs a script that must fail with a text.
func (s *site) wantFailure(script, text string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), commandLimit)
	defer cancel()

	out, err := s.Shell(ctx, script)
	s.Logf("%s $ %s\n%s", time.Now().Format(time.TimeOnly), script, out)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
		s.Errorf("%s: want a failure with %q", script, text)
	}
}

func (s *site) startWriter() {
	s.Helper()
	writer, err := s.StartWriter(s.Context())
	s.must(err)
	s.Cleanup(writer.Stop)
	s.writer = writer
}

// wantNoLoss waits until writes succeed, and compares the table with the writer's list.
func (s *site) wantNoLoss(event string) {
	s.Helper()
	cost, err := s.writer.Measure(s.Context())
	if err != nil {
		s.Fatalf("%s: %v", event, err)
	}
	s.Logf("%s %s: %s", time.Now().Format(time.TimeOnly), event, cost)
}

func (s *site) roles() patroni.Roles {
	s.Helper()
	roles, err := s.AwaitRoles(s.Context())
	s.must(err)
	return roles
}

func (s *site) machineOf(member string) *machine.Machine {
	s.Helper()
	m, err := s.MachineOf(s.Context(), member)
	s.must(err)
	return m
}

// guide returns the blocks of a language in a section of the guide.
func guide(t *testing.T, title, language string) (blocks []string) {
	t.Helper()
	var page []byte
	for _, name := range []string{
		"data/postgres.md", "data/postgres-recovery.md", "reference/postgres.md", "reference/development-builds.md",
	} {
		text, err := os.ReadFile(filepath.Join(harness.Built.Repository, "docs", name))
		harness.FailOn(t, err)
		page = append(page, text...)
	}
	_, section, _ := strings.Cut(strings.ReplaceAll(string(page), "\n   ", "\n"), "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")

	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("the guide has no block of %s under %q", language, title)
	}
	return blocks
}
