package derive

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/datadir"
)

// texts are artifacts whose content and source are their digest.
type texts struct{}

func (texts) Fetch(context.Context, core.Compute, core.Artifact) error { return nil }

func (texts) Export(_ context.Context, _ string, digest core.Digest, w io.Writer) error {
	_, err := io.WriteString(w, string(digest))
	return err
}

func (texts) ImportDerived(_ context.Context, _ core.Compute, _ core.Digest, r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

func (texts) PinDerived(_ context.Context, _ core.Compute, source string) (core.Digest, error) {
	return core.Digest(source), nil
}

func TestCommand(t *testing.T) {
	t.Setenv("OF_DAEMON", "password")
	for _, c := range []struct {
		script, want string
		timeout      time.Duration
	}{
		{script: `echo noise; echo "$(cat parent)-$OF_DAEMON-$MIRROR"`, want: "old--near <nil>"},
		{script: "cat", want: `"target":"local","parent":{"digest":"old"}`},
		{script: "cat parent", want: "has changed nothing"},
		{script: "true", want: "has printed no source"},
		{script: "echo noise >&2; echo no mirror >&2; echo new; exit 1", want: " no mirror (more is in the log of node n1)"},
		{script: "exit 3", want: "exit status 3"},
		{script: "sleep 600 & wait", timeout: 50 * time.Millisecond, want: "longer than the timeout of 50ms"},
		{want: "has changed since the driver was started"},
	} {
		command := Command{Env: map[string]string{"MIRROR": "near"}, Timeout: c.timeout}
		if c.script != "" {
			command.Args = []string{"/bin/sh", "-c", c.script}
		}
		r := Runner{
			Node: "n1", Dir: filepath.Join(t.TempDir(), "work"), Artifacts: texts{}, Logger: hclog.NewNullLogger(),
			Targets:  []datadir.Target{{Kind: core.DriverCompute, Driver: "process", Name: "local"}},
			Commands: map[string]Command{"process": command},
			Drivers: func() []core.Driver {
				return []core.Driver{{Kind: core.DriverCompute, Name: "process", Path: "/bin/sh", SHA256: "other"}}
			},
		}

		made, err := r.Derive(t.Context(), Request{Driver: "process", Parent: core.Artifact{Digest: "old"}})
		if got := fmt.Sprintf("%s %v", made.Digest, err); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", c.script, got, c.want)
		}
		if _, err := os.Stat(r.Dir); err == nil {
			t.Errorf("%s: its directory is left", c.script)
		}
	}
}

func TestGuestNeedsAnEngineAndLayers(t *testing.T) {
	r := Runner{
		Node: "n1", Dir: t.TempDir(), Artifacts: texts{},
		Targets: []datadir.Target{{Kind: core.DriverCompute, Driver: "libvirt", Name: "local"}},
		Drivers: func() []core.Driver {
			return []core.Driver{{Kind: core.DriverCompute, Name: "libvirt", Capabilities: []string{core.CapLayers}}}
		},
	}
	for _, want := range []string{"no target docker", `no block derive "libvirt"`} {
		if _, err := r.Types(core.Compute{Driver: "libvirt"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("without an engine: %v, want %q", err, want)
		}
	}

	r.Targets = append(r.Targets, datadir.Target{Kind: core.DriverCompute, Driver: "docker", Name: "local"})
	_, err := r.Derive(t.Context(), Request{Driver: "libvirt", Parent: core.Artifact{Digest: "disk of another tool"}})
	if !strings.Contains(fmt.Sprint(err), `no block derive "libvirt"`) {
		t.Errorf("a disk: %v", err)
	}
}
