package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// The test binary runs the command, as instard does.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "supervise" {
		if err := Supervise(context.Background(), os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// node is a machine with a Reporter that can be started again.
type node struct {
	t       *testing.T
	state   *state.State
	root    string
	dir     string
	command string // of a shell
	stop    func()
}

func newNode(t *testing.T, command string) *node {
	t.Helper()
	s := state.New(coretest.NewStore())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	n := &node{t: t, state: s, dir: t.TempDir(), command: command}
	n.root = rootWith(t, debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
		"run/reboot-required": "", "proc/sys/kernel/random/boot_id": "first\n",
	}))
	n.start()
	t.Cleanup(func() { n.stop() })
	return n
}

// noSBOMs is a node without a scanner.
type noSBOMs struct{}

func (noSBOMs) MakeMachine(context.Context, *core.Machine, func(string) (core.Digest, error)) error {
	return nil
}

func (n *node) start() {
	self, err := os.Executable()
	if err != nil {
		n.t.Fatal(err)
	}
	r := New(Config{
		Node: "n1", State: n.state, SBOMs: noSBOMs{}, Root: n.root,
		Command: []string{"/bin/sh", "-c", "cd " + n.root + "; " + n.command}, Timeout: time.Minute,
		Runner: []string{self, "supervise"}, Dir: n.dir, IsStopping: func() bool { return false },
		Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	r.settle, r.restart = time.Millisecond, time.Hour
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := r.Run(ctx); !errors.Is(err, context.Canceled) {
			n.t.Error(err)
		}
	})
	n.stop = func() { cancel(); running.Wait() }
}

// wantsUpdate writes a patch that requests the update command of the node.
func (n *node) wantsUpdate() {
	n.t.Helper()
	_, err := n.state.Update(n.t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Patches.Put(tx, "p1", core.Patch{
			Format: 1, ID: "p1", State: core.PatchRunning, Reason: "SEC-17",
			Nodes: []core.PatchNode{{Node: "n1", State: core.StepUpdating, Fixes: []string{"CVE-1", "CVE-2"}}},
		})
		return nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) until(what string, is func(m *core.Machine) bool) core.Machine {
	n.t.Helper()
	var m core.Machine
	waittest.For(n.t, what, func() error {
		var there bool
		m, there = state.Machines.Get(n.state.View(), "n1")
		if !there || !is(&m) {
			return fmt.Errorf("it is %+v", m)
		}
		return nil
	})
	return m
}

func ended(m *core.Machine) bool { return m.Run != nil && !m.Run.Ended.IsZero() }

func (n *node) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(n.root, name))
	return string(data)
}

// The command gets the reason for the patch, and its end is reported with its effects.
func TestCommand(t *testing.T) {
	n := newNode(t,
		`echo "$INSTAR_NODE $INSTAR_PATCH $INSTAR_REASON $INSTAR_VULNERABILITIES" >> ran; rm run/reboot-required`)
	n.until("the machine is known", func(m *core.Machine) bool {
		return m.Kernel == "6.1.0-30-amd64" && len(m.Restart) == 1 && m.Timeout == core.Duration(time.Minute)
	})
	n.wantsUpdate()
	m := n.until("the command has ended", ended)
	if m.Run.Failure != nil || len(m.Restart) > 0 || n.read("ran") != "n1 p1 SEC-17 CVE-1 CVE-2\n" {
		t.Errorf("%+v, it ran with %q", m, n.read("ran"))
	}
}

// A run has not ended while the machine is about to restart.
func TestPlannedShutdown(t *testing.T) {
	root := rootWith(t, debianWith("6.1.0-30-amd64", "6.1.126-1", "installed", map[string]string{
		"run/systemd/shutdown/scheduled": "MODE=reboot\n",
	}))
	r := New(Config{Root: root, Logger: hclog.NewNullLogger()})
	if ended := time.Now().Add(-time.Hour); !r.mayRestart(ended) {
		t.Error("a shutdown is scheduled")
	} else if err := os.Remove(filepath.Join(root, "run/systemd/shutdown/scheduled")); err != nil || r.mayRestart(ended) {
		t.Errorf("none is, error %v", err)
	}
}

func TestCommandFails(t *testing.T) {
	n := newNode(t, `echo "E: no space left"; exit 3`)
	n.wantsUpdate()
	m := n.until("the command has ended", ended)
	if f := m.Run.Failure; f == nil || !strings.Contains(f.Message, "status 3") || len(f.Logs) != 1 ||
		strings.Contains(core.WithoutExcerpts(f.Message), "no space") {
		t.Errorf("%+v", m.Run.Failure)
	}

	// The patch has ended, and an operator installs a kernel by hand.
	n.stop()
	_, err := n.state.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Patches.Delete(tx, "p1")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	n.root = rootWith(t, debianWith("6.1.0-31-amd64", "6.1.128-1", "installed", nil))
	n.start()
	n.until("the failure has ended", func(m *core.Machine) bool { return m.Run == nil })
}

// A restart of the machine ends the command, which is not started again.
func TestCommandRestartsTheMachine(t *testing.T) {
	n := newNode(t, `echo x >> ran; echo $$ > pid; exec sleep 600`)
	n.wantsUpdate()
	n.until("the command runs", func(m *core.Machine) bool {
		return m.Run != nil && strings.HasSuffix(n.read("pid"), "\n")
	})
	n.stop()
	pid, err := strconv.Atoi(strings.TrimSpace(n.read("pid")))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil { // as a shutdown does
		t.Fatal(err)
	}
	waittest.Until(t, "nothing of the first boot runs", func() bool {
		runs, err := isLocked(filepath.Join(n.dir, "p1"))
		return err == nil && !runs
	})

	if err := os.WriteFile(filepath.Join(n.root, "proc/sys/kernel/random/boot_id"), []byte("second\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(n.root, "run/reboot-required")); err != nil {
		t.Fatal(err)
	}
	n.start()
	m := n.until("the node is back", ended)
	if !m.Run.Restarted || m.Run.Failure != nil || len(m.Restart) > 0 || n.read("ran") != "x\n" {
		t.Errorf("%+v, it ran %q", m, n.read("ran"))
	}
}

// The result of an interrupted command is unknown, so the command is not repeated.
func TestCommandIsLost(t *testing.T) {
	n := newNode(t, `echo x >> ran; kill -9 $PPID`)
	n.wantsUpdate()
	if m := n.until("it is known to be lost", ended); m.Run.Failure == nil ||
		!strings.Contains(m.Run.Failure.Message, "was interrupted") || n.read("ran") != "x\n" {
		t.Errorf("%+v, it ran %q", m.Run, n.read("ran"))
	}
}
