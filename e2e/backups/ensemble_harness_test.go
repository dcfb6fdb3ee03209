package backups

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// memberScript writes to a journal outside of instar. Files beside that journal decide the results of its probes.
const memberScript = `service "NAME" {
  env = { VERSION = "VERSION_NUMBER", OUT = "OUT_DIR" }
  compute "process" {
    command = ["sh", "-c", <<-EOT
      umask 0 # each member has its own user
      trap 'echo "stop $INSTAR_SERVICE" >>$OUT/journal; exit' TERM
      echo "start $INSTAR_SERVICE v$VERSION rows=$(cat data/rows 2>/dev/null)" | tee -a $OUT/journal
      sleep 3600 & wait
    EOT
    ]
  }
  volume "data" { path = "data" }
  rollout { bake = "0s" }
  ensemble {
    size = 3
    ready "command" {
      command = ["sh", "-c", "test ! -e $OUT/$INSTAR_SERVICE.lags"]
      timeout = "20s"
    }
    primary "command" {
      command = ["sh", "-c", "test $INSTAR_SERVICE = NAME-1 -a ! -e $OUT/no-primary"]
      timeout = "20s"
    }
  }
}
`

var storeMembers = []string{"store-1", "store-2", "store-3"}

// ensembleSite is a cluster of three with the ensemble store.
type ensembleSite struct {
	*testing.T
	*harness.Members
	ctx   context.Context
	out   string // the directory of the journal
	at    int    // the node that gets the commands
	token string // empty: the local administrator
}

func newEnsembleSite(t *testing.T) *ensembleSite {
	out, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() { harness.FailOn(t, os.RemoveAll(out)) })
	harness.FailOn(t, os.Chmod(out, 0o777))

	m, ctx := harness.NewMembersBy(t, harness.Built.Bin, (*lab.Lab).Enter, func(o *node.ClusterOptions) {
		o.Member, o.NodeConfig = `node_grace = "20s"`, nil
	})
	s := &ensembleSite{T: t, Members: m, ctx: ctx, out: out}
	s.says("apply -yes -timeout 2m " + s.file("store", "1"))
	if t.Failed() {
		t.FailNow()
	}
	return s
}

func (s *ensembleSite) file(name, version string) string {
	edits := strings.NewReplacer("NAME", name, "VERSION_NUMBER", version, "OUT_DIR", s.out)
	return harness.DeclarationFile(s.T, edits.Replace(memberScript))
}

// step runs a subtest with an empty journal.
func (s *ensembleSite) step(name string, do func(s *ensembleSite)) {
	s.Run(name, func(t *testing.T) {
		sub := *s
		sub.T = t
		harness.FailOn(t, os.Truncate(filepath.Join(s.out, "journal"), 0))
		defer func() {
			if t.Failed() {
				sub.says("status")
				sub.says("instance list")
				t.Log(sub.journal(""))
			}
		}()
		do(&sub)
	})
}

// as returns the site for a new token of a deployer.
func (s *ensembleSite) as(nameAndFlags string) *ensembleSite {
	var created struct{ Text string }
	out, _ := s.command("token create -role deployer -o json " + nameAndFlags).Output()
	harness.FailOn(s.T, json.Unmarshal(out, &created))

	limited := *s
	limited.token = created.Text
	return &limited
}

func (s *ensembleSite) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(s.ctx, s.Nodes[s.at].Binary("instar"), strings.Fields(line)...)
	cmd.Env, cmd.Stdin = s.Nodes[s.at].EnvironmentWith(s.token), strings.NewReader("a long value")
	return cmd
}

func (s *ensembleSite) expect(code int, line string, parts ...string) string {
	s.Helper()
	cmd := s.command(line)
	out, _ := cmd.CombinedOutput()
	s.Logf("instar %s\n%s", line, out)
	if got := cmd.ProcessState.ExitCode(); got != code {
		s.Errorf("wrong exit code %d, want %d", got, code)
	}

	words := strings.Join(strings.Fields(string(out)), " ")
	for _, part := range parts {
		if !strings.Contains(words, part) {
			s.Errorf("wrong output: it lacks %q", part)
		}
	}
	return words
}

func (s *ensembleSite) says(line string, parts ...string) string {
	s.Helper()
	return s.expect(0, line, parts...)
}

func (s *ensembleSite) refuses(line string, parts ...string) {
	s.Helper()
	s.expect(1, line, parts...)
}

func (s *ensembleSite) denies(line, part string) {
	s.Helper()
	s.expect(4, line, part)
}

// awaitProblem waits until a problem of store has a text.
func (s *ensembleSite) awaitProblem(text string) {
	s.Helper()
	waittest.Until(s.T, text, func() bool {
		page, _ := s.Nodes[s.at].API.Problems(s.ctx, "store")
		all, err := json.Marshal(page.Items)
		return err == nil && strings.Contains(string(all), text)
	})
}

// mark creates a file that a probe looks for, until the returned function is called or the step ends.
func (s *ensembleSite) mark(name string) (remove func()) {
	harness.FailOn(s.T, os.WriteFile(filepath.Join(s.out, name), nil, 0o600))
	remove = func() { harness.FailOn(s.T, os.RemoveAll(filepath.Join(s.out, name))) }
	s.Cleanup(remove)
	return remove
}

// journal returns the lines of this step that have a text.
func (s *ensembleSite) journal(text string) []string {
	all, err := os.ReadFile(filepath.Join(s.out, "journal"))
	harness.FailOn(s.T, err)
	return slices.DeleteFunc(slices.Collect(strings.Lines(string(all))), func(line string) bool {
		return !strings.Contains(line, text)
	})
}

func (s *ensembleSite) wantLines(n int, text string) {
	s.Helper()
	if lines := s.journal(text); len(lines) != n {
		s.Errorf("wrong journal: %q; want %d lines with %q", lines, n, text)
	}
}

// wantRestored checks that all members have stopped before the first has started, and how many have found some rows.
func (s *ensembleSite) wantRestored(members int, rows string) {
	s.Helper()
	s.wantLines(members, "rows="+rows+"\n")
	if all := s.journal(""); len(all) != 6 || !slices.Equal(all[:3], s.journal("stop ")) {
		s.Errorf("wrong journal: %q; want three stops, and then three starts", all)
	}
}

// home returns the index of a member's node, and its directory there.
func (s *ensembleSite) home(member string) (i int, dir string) {
	v, err := s.Nodes[s.at].API.Volume(s.ctx, member, "data")
	harness.FailOn(s.T, err)
	return slices.Index(s.Names, v.Volume.Node), v.Directory
}

func (s *ensembleSite) writeRows(rows string) {
	for _, member := range storeMembers {
		_, dir := s.home(member)
		harness.FailOn(s.T, os.WriteFile(filepath.Join(dir, "rows"), []byte(rows), 0o644))
	}
}
