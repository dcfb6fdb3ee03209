package docker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/procfs"

	"github.com/instarhq/instar/e2e/soak"
)

func (r *rig) logConfigOf(config string) string {
	spec := r.spec(config)
	r.create(spec)
	return fmt.Sprint(r.container(spec.ID).HostConfig.LogConfig)
}

func TestLogsAreLimitedByDefault(t *testing.T) {
	t.Parallel()
	needEngine(t)
	r := newRig(t, engine, "")
	for _, c := range [][2]string{
		{`{}`, "{json-file map[max-file:5 max-size:20m]}"},
		{`{}`, "{json-file map[max-file:5 max-size:20m]}"}, // now the target knows the engine
		{`{"log_driver": "json-file", "log_options": {"tag": "x"}}`, "{json-file map[max-file:5 max-size:20m tag:x]}"},
	} {
		if got := r.logConfigOf(c[0]); got != c[1] {
			t.Errorf("%s: the engine has %s, want %s", c[0], got, c[1])
		}
	}
}

func TestLogLimitOfTheEngineStays(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	needEngine(t)
	own, err := newEngine(context.Background(), "--log-opt", "max-size=1g")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := own.Stop(); err != nil {
			t.Error(err)
		}
	})

	if got := newRig(t, own, "").logConfigOf(`{}`); got != "{json-file map[max-size:1g]}" {
		t.Errorf("the engine has %s", got)
	}
}

func TestLogFilesOfPodmanAreLimited(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	needEngine(t)
	podman := startPodman(t)
	if _, err := podman.Busybox(t.Context(), podman.Local(image), nil, `CMD ["sleep", "3600"]`); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, podman, "")
	r.pinned = r.pin(podman.Local(image))

	for config, limit := range map[string]string{
		`{"log_driver": "json-file"}`:                                    "100000000",
		`{"log_driver": "json-file", "log_options": {"max-size": "3m"}}`: "3000000",
	} {
		spec := r.spec(config)
		r.create(spec)
		if got := monitorOf(t, r.container(spec.ID).ID); !strings.Contains(got, "--log-size-max "+limit+" ") {
			t.Errorf("%s: the log is written by %q", config, got)
		}
	}
}

// monitorOf returns the command line of the process that writes the log of a container of Podman.
func monitorOf(t *testing.T, id string) string {
	all, err := procfs.AllProcs()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		words, _ := p.CmdLine() // it may have ended
		if line := strings.Join(words, " "); strings.Contains(line, "conmon") && strings.Contains(line, id) {
			return line
		}
	}
	return ""
}
