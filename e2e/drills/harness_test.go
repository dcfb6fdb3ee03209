package drills

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/lib/restickeys"
)

const processTarget = "compute \"process\" \"local\" {}\n"

// site is a standalone node with a place for backups.
type site struct {
	*harness.Cluster
	repository, password string
	programs             string // the first directory in its PATH; empty: it has none of its own
}

// newSite starts instard, after the words of a wrapper.
func newSite(t *testing.T, config string, wrapper ...string) *site {
	t.Helper()
	need.Root(t)
	need.Processor(t)
	file := harness.Declare(t, "node { name = \"n1\" }\ntraffic \"proxy\" \"edge\" {}\n"+config)
	programs, path := ownPath(t)
	wrap := func(command []string) []string { return slices.Concat(path, wrapper, command) }

	s := &site{Cluster: harness.StartCluster(t, node.Options{Config: file, Wrap: wrap}, func(string) {})}
	s.repository, s.password = harness.ResticPlace(t)
	s.programs = programs
	return s
}

// ownPath returns an empty directory, and the words that put it first into the PATH of a command.
func ownPath(t *testing.T) (dir string, words []string) {
	dir = t.TempDir()
	return dir, []string{"env", "PATH=" + dir + ":" + os.Getenv("PATH")}
}

// backUp opens the repository, and makes the first backup.
func (s *site) backUp(flags ...string) {
	s.Helper()
	s.initBackups(flags...)
	s.Must("backup", "create")
}

// initBackups opens a new repository. In a directory, its keys are cheap to open.
func (s *site) initBackups(flags ...string) {
	s.Helper()
	if s.programs != "" && filepath.IsAbs(s.repository) {
		keys, err := restickeys.Create(s.repository, harness.ResticPassword, s.programs)
		harness.FailOn(s.T, err)
		defer func() { harness.FailOn(s.T, keys.Close()) }()
	}
	s.Must(append([]string{"backup", "init", s.repository, "-password-file", s.password}, flags...)...)
}

// expect runs the client, and checks its exit code, its output, and that no sandbox is left.
func (s *site) expect(code int, command string, parts ...string) {
	s.Helper()
	got, out := s.Instar(strings.Fields(command)...)
	s.Logf("instar %s\n%s", command, out)
	if got != code {
		s.Errorf("exit code %d, want %d", got, code)
	}
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			s.Errorf("the output lacks %q", part)
		}
	}
	if left := sandboxesOf(s.Node); len(left) > 0 {
		s.Errorf("left behind: %v", left)
	}
}

func sandboxesOf(n *node.Node) []string {
	found, _ := filepath.Glob(filepath.Join(n.DataDir(), "drills", "*")) // the pattern is valid
	return found
}

// secondSite runs `instard drill`, which must exit with a code.
func (s *site) secondSite(code int, env []string, args ...string) (report core.DrillReport) {
	s.Helper()
	dir := s.TempDir()
	cmd := exec.CommandContext(s.Context(), s.Node.Binary("instard"), append([]string{
		"drill", "-json", "-dir", dir, "-repository", s.repository, "-password-file", s.password,
	}, args...)...)
	var said strings.Builder
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), &said

	out, _ := cmd.Output() // the exit code says it
	if err := json.Unmarshal(out, &report); err != nil || cmd.ProcessState.ExitCode() != code {
		s.Errorf("instard drill %v: %v, want exit code %d\n%s%s", args, cmd.ProcessState, code, out, &said)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		s.Errorf("left behind: %v", left)
	}
	return report
}

// drillTask declares a task that runs a shell script in drills.
func drillTask(script string) string {
	return "task \"check\" {\nwhen = \"drill\"\ncommand = [\"sh\", \"-ec\", <<EOT\n" + script + "\nEOT\n]\n}\n"
}
