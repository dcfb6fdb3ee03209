package docker

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.WorkloadChecker = (*target)(nil)

// CheckWorkload implements sdk.WorkloadChecker. It makes the plan that Create makes, which needs neither the engine nor
// the image. If the engine answers, it also checks the service's networks.
func (t *target) CheckWorkload(ctx context.Context, spec sdk.InstanceSpec) error {
	spec.ID = "check" // for placeholders
	p, err := t.plan(spec)
	if err != nil {
		return err
	}

	if err := t.checkFurtherNetworks(ctx, p); sdk.CodeOf(err) == sdk.CodeInvalidConfig {
		return err
	}
	return nil
}
