package terraform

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
	_ sdk.Compute         = (*Driver)(nil)
	_ sdk.WorkloadChecker = (*target)(nil)
	_ sdk.ArtifactKeeper  = (*target)(nil)
)

// New returns a driver without a target.
func New() *Driver { return &Driver{} }

// Describe implements sdk.Driver.
func (d *Driver) Describe(context.Context) (sdk.Description, error) {
	return sdk.Description{
		Name: "terraform", Version: version, Kind: sdk.KindCompute, Scope: sdk.ScopeCluster, Doc: doc,
		Capabilities: []sdk.Capability{sdk.CapLogs, sdk.CapArtifacts, sdk.CapSecrets, sdk.CapCheck, sdk.CapRecipes},
		Target:       targetSchema, Workload: workloadSchema,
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

// Configure implements sdk.Driver.
func (d *Driver) Configure(ctx context.Context, req sdk.ConfigureRequest) error {
	var config targetConfig
	if err := sdk.Decode(targetSchema, req.Config, &config); err != nil {
		return err
	}
	if err := config.check(); err != nil {
		return err
	}
	return d.Bind(ctx, req, format, func(s *shell.Session[*target]) (*target, error) {
		if t := s.Current(); t != nil {
			err := t.configure(req, config)
			return t, err
		}
		return openTarget(s, req, config)
	})
}
