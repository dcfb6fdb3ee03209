package driverhost_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/driverhost/lockfile"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
	"github.com/instarhq/instar/sdk/sdktest"
	"github.com/instarhq/instar/sdk/serve"
)

func init() {
	programs["instar-compute-growing"] = func() { serve.Run(growingCompute{named("growing")}) }
	programs["instar-traffic-growing"] = func() {
		serve.Run(growingTraffic{&sdktest.NoopTraffic{Name: "growing", Routes: &sdktest.NoopRoutes{}}})
	}
}

// The version of the drivers "growing" is the last byte of their binary: 1 lacks the attribute limit, 2 has it, and 3
// has it but does not work.
type (
	growingCompute struct{ *sdktest.NoopCompute }
	growingTraffic struct{ *sdktest.NoopTraffic }
)

func (d growingCompute) Describe(ctx context.Context) (sdk.Description, error) {
	return describeGrowing(d.NoopCompute.Describe(ctx))
}

func (d growingTraffic) Describe(ctx context.Context) (sdk.Description, error) {
	return describeGrowing(d.NoopTraffic.Describe(ctx))
}

func (growingCompute) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	return configureGrowing(req)
}

func (growingTraffic) Configure(_ context.Context, req sdk.ConfigureRequest) error {
	return configureGrowing(req)
}

func growingVersion() (version string, schema sdk.Schema) {
	last := make([]byte, 1)
	if f, err := os.Open("/proc/self/exe"); err == nil {
		_, _ = f.Seek(-1, io.SeekEnd) // after a failure, the version is none that a test expects
		_, _ = f.Read(last)
		_ = f.Close()
	}
	if last[0] == '1' {
		return "1", statefulTarget
	}
	return string(last), sdk.Schema{
		statefulTarget[0], {Name: "limit", Type: cty.Number, Default: cty.NumberIntVal(10), Doc: "A limit."},
	}
}

func describeGrowing(desc sdk.Description, err error) (sdk.Description, error) {
	desc.Version, desc.Target = growingVersion()
	return desc, err
}

// configureGrowing writes the configuration into a file beside the binary, which is named after the version.
func configureGrowing(req sdk.ConfigureRequest) error {
	version, schema := growingVersion()
	var config struct {
		Note  string
		Limit int
	}
	if err := sdk.Decode(schema, req.Config, &config); err != nil {
		return err
	}
	if version == "3" {
		return sdk.Unavailable(0, "this version does not work")
	}
	return os.WriteFile(beside("configured-"+version), fmt.Append(nil, config), 0o600)
}

// growing is a target whose process runs one version while another is installed.
type growing struct {
	*testing.T
	cfg  driverhost.Config
	kind core.DriverKind
	host *driverhost.Host
}

// eachGrowing runs a test for both ways of an upgrade. The target has a process of the given version.
func eachGrowing(t *testing.T, version, first string, test func(g *growing)) {
	t.Helper()
	for _, kind := range []core.DriverKind{core.DriverCompute, core.DriverTraffic} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			g := &growing{T: t, cfg: config(t, t.TempDir()), kind: kind}
			g.install(version)
			g.host = start(t, g.cfg)
			if err := g.open(first); err != nil {
				t.Fatal(err)
			}
			test(g)
		})
	}
}

func (g *growing) install(version string) {
	g.Helper()
	name := "instar-" + string(g.kind) + "-growing"
	installAs(g.T, g.cfg.PluginDirs[0], name, version)
	if _, err := lockfile.Open(g.cfg.LockFile).Lock(filepath.Join(g.cfg.PluginDirs[0], name)); err != nil {
		g.Fatal(err)
	}
}

// upgrade installs a version and starts another Host, like a package.
func (g *growing) upgrade(version string) {
	g.Helper()
	if err := g.host.Close(); err != nil {
		g.Fatal(err)
	}
	g.install(version)
	g.host = start(g.T, g.cfg)
}

func (g *growing) open(config string) error {
	return g.host.Open(g.Context(), driverhost.TargetConfig{
		Kind: g.kind, Driver: "growing", Name: "local", Config: json.RawMessage(config),
	})
}

// configured returns the latest configuration that a version has accepted.
func (g *growing) configured(version string) string {
	data, _ := os.ReadFile(filepath.Join(g.cfg.PluginDirs[0], "configured-"+version)) // empty if there was none
	return string(data)
}

func TestOldProcessDoesNotGetNewDefaults(t *testing.T) {
	t.Parallel()
	eachGrowing(t, "1", `{"note": "before"}`, func(g *growing) {
		g.upgrade("3")
		if err := g.open(`{"note": "after", "limit": 10}`); err != nil || g.configured("1") != "{after 0}" {
			g.Fatalf("open: %v; the old version has %s", err, g.configured("1"))
		}
		waittest.Until(g, "the old version works after a failed upgrade", func() bool {
			target := g.host.Targets()[0]
			return target.Healthy && target.Version == "1" && strings.Contains(target.Reason, "does not work")
		})
	})
}

func TestNewProcessDoesNotGetRemovedDefaults(t *testing.T) {
	t.Parallel()
	eachGrowing(t, "2", `{"note": "same", "limit": 10}`, func(g *growing) {
		g.install("1")
		waittest.Until(g, "the other version", func() bool { return g.configured("1") == "{same 0}" })
	})
}

func TestNewAttributeReplacesTheProcessAtOnce(t *testing.T) {
	t.Parallel()
	eachGrowing(t, "1", `{"note": "before"}`, func(g *growing) {
		g.upgrade("2")
		if err := g.open(`{"note": "after", "limit": 7}`); err != nil {
			g.Fatal(err)
		}
		if target := g.host.Targets()[0]; !target.Healthy || g.configured("1") != "{before 0}" ||
			g.configured("2") != "{after 7}" {
			g.Errorf("the target is %+v; the old version has %s, the new one %s", target, g.configured("1"), g.configured("2"))
		}
	})
}

func TestSetAttributeIsNeverIgnored(t *testing.T) {
	t.Parallel()
	eachGrowing(t, "1", `{"note": "before"}`, func(g *growing) {
		if err := g.open(`{"note": "after", "limti": 10}`); core.CodeOf(err) != core.CodeInvalid {
			g.Errorf("a misspelled attribute: %v", err)
		}
		g.upgrade("3")
		if err := g.open(`{"note": "after", "limit": 7}`); err == nil {
			g.Error("open: no error")
		}
		waittest.Until(g, "a reason that names the attribute and the failed upgrade", func() bool {
			target := g.host.Targets()[0]
			return !target.Healthy && strings.Contains(target.Reason, "does not know limit") &&
				strings.Contains(target.Reason, "does not work")
		})
		if got := g.configured("1"); got != "{before 0}" {
			g.Errorf("the old version has %s", got)
		}
	})
}
