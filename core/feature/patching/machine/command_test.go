package machine

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// supervised runs a command to its end.
func supervised(t *testing.T, command ...string) (*Reporter, *job) {
	t.Helper()
	r := New(Config{
		Dir: t.TempDir(), IsStopping: func() bool { return false }, Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	j := &job{Command: command, Timeout: core.Duration(time.Minute), Boot: systemd.BootID(r.Root)}
	if err := errors.Join(durable.WriteJSON(filepath.Join(r.Dir, jobFile), j), Supervise(t.Context(), r.Dir)); err != nil {
		t.Fatal(err)
	}
	return r, j
}

// A shutdown can end the command while the daemon still runs. The command has failed only if the machine does not
// restart.
func TestShutdownEndsTheCommandFirst(t *testing.T) {
	for _, script := range []string{"kill $$", "exit 143"} {
		r, j := supervised(t, "/bin/sh", "-c", script)
		if run, err := r.checkCommand(r.Dir, j); run != nil || err != nil {
			t.Errorf("%s: before the restart: %+v, %v", script, run, err)
		}
		r.restart = 0
		if run, err := r.checkCommand(r.Dir, j); err != nil || run == nil || run.Failure == nil {
			t.Errorf("%s: without a restart: %+v, %v", script, run, err)
		}
	}
}

func TestScriptWithWrongFirstLine(t *testing.T) {
	for _, text := range []string{"#!/bin/sh\r\ntrue\r\n", "\ufeff#!/bin/sh\ntrue\n", "true\n"} {
		script := filepath.Join(t.TempDir(), "update")
		if err := os.WriteFile(script, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
		r, j := supervised(t, script)
		if run, err := r.checkCommand(r.Dir, j); err != nil || run == nil || run.Failure == nil ||
			!strings.Contains(run.Failure.Message, "must begin with #!") {
			t.Errorf("%q: %+v, %v", text, run, err)
		}
	}
}

// If systemd cannot start the command, it runs as a child. With SELinux it fails instead, because rpm would leave
// packages half updated.
func TestSystemdRefusesTheCommand(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("it needs root")
	}
	t.Setenv("SYSTEMD_EXEC_PID", strconv.Itoa(os.Getpid()))
	t.Setenv("PATH", t.TempDir()) // without systemd-run
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"sys/other": "status 7", "sys/fs/selinux/enforce": "SELinux"} {
		r := New(Config{
			Root: rootWith(t, map[string]string{file: "1"}), Runner: []string{self, "supervise"}, Dir: t.TempDir(),
			IsStopping: func() bool { return false }, Now: time.Now, Logger: hclog.NewNullLogger(),
		})
		j := &job{
			Command: []string{"/bin/sh", "-c", "exit 7"}, Timeout: core.Duration(time.Minute), Boot: systemd.BootID(r.Root),
		}
		if err := durable.WriteJSON(filepath.Join(r.Dir, jobFile), j); err != nil {
			t.Fatal(err)
		}
		var run *core.MachineRun
		waittest.Until(t, "the result", func() bool {
			run, err = r.checkCommand(r.Dir, j)
			return run != nil || err != nil
		})
		if err != nil || run.Failure == nil || !strings.Contains(run.Failure.Message, want) {
			t.Errorf("with %s: %+v, %v", file, run, err)
		}
	}
}
