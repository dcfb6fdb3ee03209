package process_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/sdk"
)

func TestHealthCommands(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	spec := n.spec("/bin/sh", "-c", "touch mine; exec sleep 3600")
	spec.Env = map[string]string{"PASSWORD": "${secret.db}", "SHARED": n.shared}
	spec.Secrets, spec.Ports = map[string][]byte{"db": []byte("hunter\xff")}, []sdk.Port{{Name: "http"}}
	first := n.create(spec)
	run := func(timeout time.Duration, command ...string) sdk.HealthResult {
		t.Helper()
		result, err := n.driver.RunHealthCommand(t.Context(),
			sdk.InstanceSpec{ID: spec.ID, Env: spec.Env, Secrets: spec.Secrets, Command: command}, timeout)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	n.reopen() // a new driver has no secrets of its own
	n.eventually("the command runs as the instance's user, in its directory", func() bool {
		return run(patience, "test", "-O", "mine").Failure == ""
	})
	for _, tt := range []struct {
		command         []string
		failure, output string
	}{
		{[]string{"sh", "-c", `[ ${port.http} = $INSTAR_PORT_HTTP ] && echo "$PASSWORD"`}, "", "hunter\xff\n"},
		{[]string{"sh", "-c", "echo down >&2; exit 3"}, "exited with status 3", "down\n"},
		{[]string{"sh", "-c", "kill -9 $$"}, "ended by signal: killed", ""},
		{[]string{"sh", "-c", "yes | head -c 100000"}, "", strings.Repeat("y\n", sdk.MaxHealthOutput/2)},
		{[]string{"sh", "-c", "sleep 3600 &"}, "", ""},
		{[]string{"no-such-program"}, `no file "no-such-program"`, ""},
		{[]string{"./mine"}, "cannot start", ""},
		{nil, "set command in the health block", ""},
	} {
		if got := run(patience, tt.command...); got.Output != tt.output || !strings.Contains(got.Failure, tt.failure) ||
			(got.Failure == "") != (tt.failure == "") {
			t.Errorf("%q: %+v, want %q and %q", tt.command, got, tt.failure, tt.output)
		}
	}
	for timeout := 100 * time.Millisecond; len(n.pids("child")) == 0; timeout *= 2 {
		// a busy machine needs longer for the start
		got := run(timeout, "sh", "-c", `sleep 3600 & echo $! >>"$SHARED/child"; wait`)
		if got.Failure != "did not end within "+timeout.String() || timeout > patience {
			t.Fatalf("a command that hangs: %+v", got)
		}
	}
	n.eventually("the child has ended", func() bool {
		line, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(n.pids("child")[0]), "cmdline")) // empty for a zombie
		return len(line) == 0
	})
	if now := n.inspect(spec.ID); now.State != sdk.StateRunning || now.Fingerprint != first.Fingerprint {
		t.Errorf("the commands have changed the instance: %+v", now)
	}
}
