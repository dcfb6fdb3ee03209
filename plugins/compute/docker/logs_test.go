package docker_test

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"

	"github.com/instarhq/instar/sdk"
)

// TestLogLines reads unusual output: long lines, empty lines, lines without a newline, and both streams.
func TestLogLines(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	before := time.Now().Add(-time.Minute)
	spec := r.spec(`{"command": ["sh", "-c", "head -c 70000 /dev/zero | busybox tr '\\0' x; echo; head -c 20000 ` +
		`/dev/zero | busybox tr '\\0' y; echo; echo; echo größe; echo oops >&2; printf end"]}`)
	r.create(spec)
	var lines []sdk.LogLine
	err := r.driver.Logs(t.Context(), spec.ID, sdk.LogOptions{Follow: true}, func(l sdk.LogLine) error {
		lines = append(lines, l)
		return nil
	})
	if err != nil {
		t.Fatalf("Logs: %v", err)
	}
	want := []string{strings.Repeat("x", 64<<10), strings.Repeat("y", 20000), "", "größe", "end"}
	var got []string
	for _, l := range lines {
		if l.Time.Before(before) || l.Time.After(time.Now().Add(time.Minute)) {
			t.Errorf("a line has time %s", l.Time)
		}
		if l.Stream == "stderr" {
			if l.Text != "oops" {
				t.Errorf("stderr has %q", l.Text)
			}
			continue
		}
		got = append(got, l.Text)
	}
	if !slices.Equal(got, want) || len(lines) != len(want)+1 {
		for n := range got {
			t.Logf("line %d has %d bytes: %.40q", n, len(got[n]), got[n])
		}
		t.Errorf("%d lines of output, want %d and one of errors", len(got), len(want))
	}
}

func TestLogsThatCannotBeRead(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	spec := r.spec(`{"log_driver": "none"}`)
	r.create(spec)
	err := r.driver.Logs(t.Context(), spec.ID, sdk.LogOptions{}, func(sdk.LogLine) error { return nil })
	wantCode(t, err, sdk.CodeUnsupported)
}

// The engine deletes the log file before it forgets a container. A request that arrives in between gets a 500.
func TestLogsEndWithTheirContainer(t *testing.T) {
	t.Parallel()
	needEngine(t)
	var status atomic.Pointer[container.ContainerState] // what the engine says after the failure
	var hasFailed atomic.Bool
	r := newRig(t, standIn(t, engine, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			switch {
			case strings.HasSuffix(req.URL.Path, "/logs"):
				hasFailed.Store(true)
				http.Error(w, "open json.log: no such file or directory", http.StatusInternalServerError)
			case hasFailed.Load() && *status.Load() == "" && strings.HasSuffix(req.URL.Path, "/json"):
				http.Error(w, "No such container", http.StatusNotFound)
			default:
				speaking(12, 41, 41)(next).ServeHTTP(w, req)
			}
		})
	}, func(_ string, answer object) {
		if state, ok := answer["State"].(object); ok && hasFailed.Load() {
			state["Status"] = *status.Load()
		}
	}), "")
	spec := r.spec(waits)
	r.create(spec)
	for after, wantError := range map[container.ContainerState]bool{
		container.StateRunning: true, container.StateExited: true,
		container.StateRemoving: false, container.StateDead: false, "": false,
	} {
		status.Store(&after)
		err := r.driver.Logs(t.Context(), spec.ID, sdk.LogOptions{Follow: true}, func(sdk.LogLine) error { return nil })
		if !hasFailed.Swap(false) || (err != nil) != wantError {
			t.Errorf("the container is %q, and Logs returns %v; want an error: %t", after, err, wantError)
		}
	}
}
