package machine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/sdk/kit/durable"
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
