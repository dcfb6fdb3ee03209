package docker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

func (r *rig) healthOf(id string, timeout time.Duration, command ...string) sdk.HealthResult {
	r.Helper()
	result, err := r.driver.RunHealthCommand(r.Context(), sdk.InstanceSpec{ID: id, Command: command}, timeout)
	if err != nil {
		r.Fatalf("RunHealthCommand %q: %v", command, err)
	}
	return result
}

func TestHealthCommands(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	spec := r.spec(waits)
	spec.Env, spec.Ports = map[string]string{"GREETING": "hello"}, []sdk.Port{{Name: "http", Number: 8080}}
	first := r.create(spec)
	for _, tt := range []struct {
		command         []string
		failure, output string
	}{
		{[]string{"sh", "-c", "echo $GREETING ${port.http}"}, "", "hello 8080"},
		{[]string{"sh", "-c", "echo down >&2; exit 3"}, "exited with status 3", "down"},
		{[]string{"no-such-program"}, "exited with status 12", "no-such-program"},
		{nil, "the image has no HEALTHCHECK", ""},
	} {
		got := r.healthOf(spec.ID, patience, tt.command...)
		if !strings.Contains(got.Output, tt.output) || !strings.Contains(got.Failure, tt.failure) ||
			(got.Failure == "") != (tt.failure == "") {
			t.Errorf("%q: %+v, want %q and %q", tt.command, got, tt.failure, tt.output)
		}
	}
	for range 3 {
		if got := r.healthOf(spec.ID, 50*time.Millisecond, "sh",
			"-c", "echo run >>/tmp/runs; sleep 3600"); got.Failure != "did not end within 50ms" {
			t.Errorf("a command that hangs: %+v", got)
		}
	}
	waittest.Until(t, "the command that hangs has started once", func() bool {
		return r.exec(spec.ID, "cat", "/tmp/runs") == "run"
	})
	if now := r.inspect(spec.ID); now.Fingerprint != first.Fingerprint {
		t.Errorf("the commands have changed the instance: %+v", now.Drift)
	}

	made, err := engine.API.ContainerCommit(t.Context(), r.container(spec.ID).ID, client.ContainerCommitOptions{
		Changes: []string{"HEALTHCHECK CMD echo from the image; exit 1"},
	})
	if err != nil {
		t.Fatal(err)
	}
	r.pinned = r.pin(made.ID)
	checked := r.create(r.spec(waits))
	if got := r.healthOf(checked.ID,
		patience); got != (sdk.HealthResult{Failure: "exited with status 1", Output: "from the image\n"}) {
		t.Errorf("the check of the image: %+v", got)
	}
}
