package docker_test

import (
	"context"
	"fmt"
	"testing"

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
