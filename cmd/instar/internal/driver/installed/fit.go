package installed

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/driverhost/description"
	"github.com/instarhq/instar/sdk"
)

// Block is a configuration that a new version of its driver must accept.
type Block struct {
	Kind   core.DriverKind `json:"kind"`
	Driver string          `json:"driver"`
	Name   string          `json:"name"` // of the target, or of the service
	Config json.RawMessage `json:"config"`
}

func (b *Block) isFor(d *sdk.Description) bool {
	return string(b.Kind) == string(d.Kind) && b.Driver == d.Name
}

// checkFit returns an error if a driver refuses a target of this node, or a workload.
func (m Machine) checkFit(ctx context.Context, driver sdk.Driver, d *sdk.Description, workloads []Block) error {
	targets := m.Targets
	if targets == nil {
		record, err := m.recorded()
		if err != nil {
			return err
		}
		targets = record.Targets
	}
	versions := description.Join(description.Cached(filepath.Join(m.DataDir, "drivers")), core.DriverKind(d.Kind), d.Name)

	for _, t := range targets {
		if !t.isFor(d) {
			continue
		}
		config, _ := description.Fit(t.Config, d.Target, func() []core.Attribute { return versions.Target })
		err := description.Check(d.Target, config)
		if err == nil {
			err = driver.(sdk.TargetChecker).CheckTarget(ctx, config) // every client is one
		}
		if err != nil && sdk.CodeOf(err) != sdk.CodeUnsupported {
			return misfit(d, fmt.Sprintf("the target %q", t.Name), err).
				WithHint("`instar cluster configure DIR -driver FILE` changes the block and the driver together; or use -force")
		}
	}

	for _, w := range workloads {
		config, _ := description.Fit(w.Config, d.Workload, func() []core.Attribute { return versions.Workload })
		if err := description.Check(d.Workload, config); err != nil && w.isFor(d) {
			return misfit(d, fmt.Sprintf("the service %q", w.Name), err).
				WithHint("change the service first; or use -force, and it cannot be replaced here until you have changed it")
		}
	}
	return nil
}

func misfit(d *sdk.Description, what string, err error) *core.Error {
	return core.Errorf(core.CodeConflict, "nothing was installed: version %s of %s refuses %s: %v",
		d.Version, d.Name, what, err)
}
