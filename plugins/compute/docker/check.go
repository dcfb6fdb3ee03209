package docker

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.WorkloadChecker = (*Driver)(nil)

// CheckWorkload implements sdk.WorkloadChecker. It makes the plan that Create makes, which needs neither the engine nor the image.
func (d *Driver) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	t, _, done, err := d.begin(ctx)
	if err != nil {
		return err
	}
	defer done()
	spec.ID = "check" // for placeholders
	_, err = t.plan(spec)
	return err
}
