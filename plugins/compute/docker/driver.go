package docker

import (
	"context"
	"encoding/json"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/shell"
)

// version is the driver's semantic version.
const version = "0.1.0"

// Driver is the compute driver. Configure binds it to a target.
type Driver struct{ shell.Compute[*target] }

var (
	_ sdk.Compute       = (*Driver)(nil)
	_ sdk.ContentReader = (*target)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "docker", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeNode, Doc: doc,
		Capabilities: []sdk.Capability{
			sdk.CapLogs, sdk.CapUsage, sdk.CapContents, sdk.CapEvidence, sdk.CapVersions, sdk.CapCommand,
			sdk.CapPipes,
			sdk.CapHealthCommand, sdk.CapTerminal, sdk.CapSecrets, sdk.CapVolumes, sdk.CapEngineVolumes, sdk.CapCheck,
			sdk.CapHosts, sdk.CapArtifacts, sdk.CapFreeze, sdk.CapProjects, sdk.CapImages, sdk.CapFindVolumes, sdk.CapExec,
			sdk.CapUploads, sdk.CapContainers, sdk.CapSandbox, sdk.CapBeforeStop, sdk.CapDirect,
			sdk.CapJoinVolumes,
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
	_, err := c.check()
	return err
}

// Configure implements sdk.Driver. It works without the engine, which may start later. A new configuration of the same
// target applies to later calls.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var cfg targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &cfg); err != nil {
		return err
	}
	link, err := cfg.check()
	if err != nil {
		return err
	}
	return d.Bind(ctx, req, layoutFormat, func(s *shell.Session[*target]) (*target, error) {
		if t := s.Current(); t != nil {
			err := t.reconfigure(req, cfg, link)
			return t, err
		}
		return openTarget(s, req, cfg, link)
	})
}
