package guides

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestTour runs both parts of the tour in one shell, and compares the output with the page. Only the data
// directory and the port differ.
func TestTour(t *testing.T) {
	soak.Only(t) // it runs the programs of `make tour`
	t.Parallel()
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	port, err := node.FreePort()
	harness.FailOn(t, err)
	here := strings.NewReplacer("/tmp/instar", filepath.Join(dir, "d"), "127.0.0.1:8080",
		fmt.Sprintf("127.0.0.1:%d", port))
	t.Cleanup(func() { // also if the test stops early
		out, err := exec.Command(filepath.Join(harness.Built.Bin, "instard"), "teardown",
			"-yes", "-data-dir", filepath.Join(dir, "d")).CombinedOutput()
		if err != nil {
			t.Errorf("teardown: %v\n%s", err, out)
		}
	})
	shell := harness.NewShell(t, fmt.Sprintf("INSTAR_VAR_listen=127.0.0.1:%d", port))
	steps := slices.Concat(harness.Tour(t, "docs/start/tour.md", "A release and a rollback", 9),
		harness.Tour(t, "docs/start/tour.md", "A bad version, a new configuration, the log", 7))
	for _, s := range steps {
		s.Command = here.Replace(s.Command)
		for i := range s.Output {
			s.Output[i] = here.Replace(s.Output[i])
		}
		if strings.HasPrefix(s.Command, "instard teardown") {
			shell.StopDaemon()
		}
		if strings.HasPrefix(s.Command, "build/tour/instard") {
			startDaemon(shell, s)
			continue
		}
		status, out := shell.Type(s.Command)
		if status != "0" {
			t.Fatalf("$ %s\nexit status %s\n%s", s.Command, status, out)
		}
		if !s.Pattern().MatchString(out) {
			t.Errorf("$ %s\nprinted\n%s\nthe page promises\n%s", s.Command, out, strings.Join(s.Output, "\n"))
		}
	}
}

// TestThreeNodesOnOneMachine runs this section of docs/operation/cluster.md: a cluster, and its restore after the loss
// of all nodes. Only the directories differ.
func TestThreeNodesOnOneMachine(t *testing.T) {
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() {
		for i := 1; i <= 3; i++ {
			data := filepath.Join(dir, fmt.Sprint("n", i))
			if _, err := os.Stat(data); err != nil {
				continue
			}
			if out, err := exec.Command(filepath.Join(harness.Built.Bin, "instard"), "teardown",
				"-yes", "-data-dir", data).CombinedOutput(); err != nil {
				t.Errorf("teardown: %v\n%s", err, out)
			}
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	here := strings.NewReplacer("/tmp/instar-", dir+"/", "examples/cluster", dir)
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("n%d.hcl", i)
		data, err := os.ReadFile(filepath.Join(harness.Built.Repository, "examples", "cluster", name))
		harness.FailOn(t, err)
		harness.FailOn(t, os.WriteFile(filepath.Join(dir, name), []byte(here.Replace(string(data))), 0o600))
	}
	shell := harness.NewShell(t, "PATH="+harness.Built.Bin+":"+os.Getenv("PATH"))
	for _, s := range harness.Tour(t, "docs/operation/cluster.md", "Three nodes on one machine", 10) {
		s.Command = here.Replace(s.Command)
		for i := range s.Output {
			s.Output[i] = here.Replace(s.Output[i])
		}
		status, out := shell.Type(s.Command)
		if status != "0" {
			t.Fatalf("$ %s\nexit status %s\n%s", s.Command, status, out)
		}
		if strings.Contains(s.Command, "instard -config") {
			awaitSockets(t, dir, s.Command) // a test is faster than a user
			continue
		}
		if !s.Pattern().MatchString(out) {
			t.Errorf("$ %s\nprinted\n%s\nthe page promises\n%s", s.Command, out, strings.Join(s.Output, "\n"))
		}
	}
}

// awaitSockets waits until the instards of a command respond.
func awaitSockets(t *testing.T, dir, command string) {
	t.Helper()
	names := []string{"n1"}
	if strings.Contains(command, "n1 n2 n3") {
		names = []string{"n1", "n2", "n3"}
	}
	for _, name := range names {
		api, err := client.New("unix://" + filepath.Join(dir, name, "instar.sock"))
		harness.FailOn(t, err)
		waittest.For(t, "an answer of "+name, func() error {
			_, err := api.Health(t.Context())
			return err
		})
		api.Close()
	}
}

// startDaemon runs the daemon until it has printed the output on the page.
func startDaemon(s *harness.Shell, step harness.Step) {
	s.Helper()
	words := strings.Fields(step.Command)
	await(s, step, exec.Command(filepath.Join(harness.Built.Repository, words[0]), words[1:]...))
}

// await runs daemon for a step until it has printed the expected output.
func await(s *harness.Shell, step harness.Step, daemon *exec.Cmd) {
	s.Helper()
	s.Daemon = daemon
	var out lockedBuffer
	s.Daemon.Env, s.Daemon.Stdout, s.Daemon.Stderr = s.Env, &out, &out
	harness.FailOn(s.T, s.Daemon.Start())
	waittest.For(s, step.Command, func() error {
		if printed := out.String(); !step.Pattern().MatchString(printed) {
			return fmt.Errorf("it printed\n%s\nthe page promises\n%s", printed, strings.Join(step.Output, "\n"))
		}
		return nil
	})
}

// lockedBuffer is a buffer that can be read while it is written.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
