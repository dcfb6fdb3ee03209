package driverhost_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-plugin"
	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/serve"
	"github.com/instarhq/instar/sdk/wire"
)

// The test binary is also every driver that the tests need, selected by its file name.
var programs = map[string]func(){
	"instar-compute-good":    func() { serve.Run(&stateful{NoopCompute: named("good")}) },
	"instar-traffic-good":    func() { serve.Run(&sdktest.NoopTraffic{Name: "good", Routes: &sdktest.NoopRoutes{}}) },
	"instar-metrics-good":    func() { serve.Run(&sdktest.NoopMetrics{Name: "good"}) },
	"instar-compute-exits":   func() { fmt.Fprintln(os.Stderr, "no licence found"); os.Exit(3) },
	"instar-compute-hangs":   hang,
	"instar-compute-slow":    serveSlowly,
	"instar-compute-rubbish": func() { fmt.Println("hello, world"); hang() },
	"instar-compute-old":     serveOldProtocol,
	"instar-compute-mute":    func() { serve.Run(mute{named("mute")}) },
	"instar-compute-stuck":   func() { serve.Run(stuck{named("stuck")}) },
	"instar-compute-deaf":    func() { serve.Run(deaf{named("deaf")}) },
	"instar-compute-panics":  func() { serve.Run(panics{named("panics")}) },
	"instar-compute-liar":    func() { serve.Run(named("someone-else")) },
	"instar-compute-picky":   func() { serve.Run(picky{named("picky")}) },
	"instar-compute-alone":   func() { serve.Run(alone{named("alone")}) },
	"host":                   runHostProcess,
}

// hang blocks forever. With only select {}, Go would end the process.
func hang() { <-time.After(math.MaxInt64) }

func TestMain(m *testing.M) {
	if program, ok := programs[filepath.Base(os.Args[0])]; ok {
		program()
		os.Exit(0)
	}
	// By default, a process with the race detector waits a second before it exits. The drivers of these tests do not.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func named(name string) *sdktest.NoopCompute {
	d := sdktest.NewNoopCompute(nil)
	d.Name = name
	return d
}

// stateful accepts a configuration, and proves that the state directory survives the process.
type stateful struct {
	*sdktest.NoopCompute
}

var statefulTarget = sdk.Schema{{Name: "note", Type: cty.String, Doc: "Shown in the target's attributes."}}

// Describe adds a schema, and a note from a file in the directory of the binary, which distinguishes two binaries with
// different content.
func (d *stateful) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.NoopCompute.Describe(ctx)
	desc.Target = statefulTarget
	if strings.HasSuffix(executable(), "2") {
		desc.Version = "0.2.0"
	}
	return desc, err
}

// Configure counts the processes that have used the state directory.
func (d *stateful) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	var config struct{ Note string }
	if err := sdk.Decode(statefulTarget, req.Config, &config); err != nil {
		return err
	}
	line := fmt.Sprintf("%d %s\n", os.Getpid(), config.Note)
	f, err := os.OpenFile(filepath.Join(req.StateDir, "configured"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line)
	return errors.Join(err, f.Close())
}

func executable() string {
	path, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return ""
	}
	return path
}

// serveSlowly needs more than a second for its start. Its first start never ends, because a host that is paused past
// its limit could otherwise still take the handshake.
func serveSlowly() {
	if os.Mkdir(filepath.Join(filepath.Dir(os.Args[0]), "started"), 0o700) == nil {
		hang()
	}
	<-time.After(1100 * time.Millisecond)
	serve.Run(named("slow"))
}

// serveOldProtocol speaks an unknown version of the protocol.
func serveOldProtocol() {
	set := wire.ServerPlugins(named("old"))[sdk.ProtocolVersion]
	plugin.Serve(&plugin.ServeConfig{
		HandshakeConfig: wire.Handshake, VersionedPlugins: map[int]plugin.PluginSet{99: set},
		GRPCServer: plugin.DefaultGRPCServer, Logger: hclog.NewNullLogger(),
	})
}

// mute never answers Describe.
type mute struct{ *sdktest.NoopCompute }

func (mute) Describe(context.Context) (sdk.Description, error) {
	select {}
}

// stuck never answers Configure, and ignores the context.
type stuck struct{ *sdktest.NoopCompute }

func (stuck) Configure(context.Context, sdk.ConfigureRequest) error { select {} }

// deaf never answers Probe.
type deaf struct{ *sdktest.NoopCompute }

func (deaf) Probe(context.Context, func(sdk.Health) error) error { select {} }

// panics panics in one call.
type panics struct{ *sdktest.NoopCompute }

func (panics) Create(context.Context, sdk.InstanceSpec) (sdk.Instance, error) {
	panic("no reason")
}

// picky refuses its configuration until the note is right.
type picky struct{ *sdktest.NoopCompute }

func (d picky) Describe(ctx context.Context) (sdk.Description, error) {
	desc, err := d.NoopCompute.Describe(ctx)
	desc.Target = statefulTarget
	return desc, err
}

func (picky) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	var config struct{ Note string }
	if err := sdk.Decode(statefulTarget, req.Config, &config); err != nil {
		return err
	}
	if config.Note != "right" {
		return sdk.InvalidConfig("note", "%q is not right", config.Note)
	}
	return nil
}

// install copies the test binary as the named drivers into a new plugin directory.
func install(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		installAs(t, dir, name, "")
	}
	return dir
}

// installAs replaces one driver. Another tail gives the same program another digest.
func installAs(t *testing.T, dir, name, tail string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	fresh := filepath.Join(dir, ".new")
	if err := os.WriteFile(fresh, slices.Concat(data, []byte(tail)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(fresh, filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
}

// configurations returns the configurations of a driver as "PID NOTE".
func configurations(t *testing.T, stateDir string) []string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(stateDir, "targets", "compute_good_local", "state", "configured"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(data)), "\n")
}

func note(text string) json.RawMessage {
	data, err := json.Marshal(map[string]string{"note": text})
	if err != nil {
		panic(err)
	}
	return data
}

// patience is the timeout for conditions that need a second on an idle machine.
const patience = 2 * time.Minute
