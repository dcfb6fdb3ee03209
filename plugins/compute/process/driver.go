package process

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/instarhq/instar/plugins/compute/process/artifact"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/shell"
)

// version is the driver's semantic version.
const version = "0.1.0"

// Driver is the compute driver. Configure binds it to a target.
type Driver struct{ shell.Compute[*target] }

var (
	_ sdk.Compute        = (*Driver)(nil)
	_ sdk.ArtifactKeeper = (*target)(nil)
	_ sdk.EvidenceFinder = (*target)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "process", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeNode, Doc: doc,
		Capabilities: []sdk.Capability{
			sdk.CapLogs, sdk.CapUsage, sdk.CapArtifacts, sdk.CapEvidence, sdk.CapCommand, sdk.CapHealthCommand,
			sdk.CapPipes,
			sdk.CapExpandMounts, sdk.CapTerminal, sdk.CapSecrets, sdk.CapVolumes, sdk.CapCheck, sdk.CapHosts,
			sdk.CapFreeze, sdk.CapBeforeStop, sdk.CapDirect,
			sdk.CapJoinVolumes,
			sdk.CapUploads, sdk.CapProcesses, sdk.CapSandbox,
		},
		Target: targetSchema, Workload: workloadSchema,
	}, nil
}

// CheckTarget implements sdk.TargetChecker.
func (*Driver) CheckTarget(_ context.Context, config json.RawMessage) error {
	var c targetConfig
	if err := sdk.Decode(targetSchema, config, &c); err != nil {
		return err
	}
	return c.check()
}

// Configure implements sdk.Driver. A new configuration of the same target applies to later calls.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var cfg targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &cfg); err != nil {
		return err
	}
	if err := cfg.check(); err != nil {
		return err
	}
	return d.Bind(ctx, req, layoutFormat, func(s *shell.Session[*target]) (*target, error) {
		if t := s.Current(); t != nil {
			t.reconfigure(cfg)
			return t, nil
		}
		return openTarget(ctx, s, req, cfg)
	})
}

func (c targetConfig) check() error {
	switch {
	case c.User == "" && os.Geteuid() == 0 && !c.UIDRange.isMapped():
		return sdk.InvalidConfig("uid_range",
			"the driver's user namespace does not have the ids %d-%d: choose another range, or set user",
			c.UIDRange.first, c.UIDRange.last)
	case c.MaxBytes < 1:
		return sdk.InvalidConfig("artifact_max_bytes", "the value must be at least 1")
	case c.MaxEntries < 1:
		return sdk.InvalidConfig("artifact_max_entries", "the value must be at least 1")
	}
	for n, source := range c.Sources {
		if err := artifact.CheckBase(source); err != nil {
			return sdk.InvalidConfig(fmt.Sprintf("artifact_sources[%d]", n), "%w", err)
		}
	}
	if c.User != "" {
		if _, _, err := findUser(c.User); err != nil {
			return sdk.InvalidConfig("user", "%w", err)
		}
	}
	return nil
}
