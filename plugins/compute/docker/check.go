package docker

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

var _ sdk.WorkloadChecker = (*target)(nil)

// CheckWorkload implements sdk.WorkloadChecker. It makes the plan that Create makes, which needs neither the engine nor
// the image.
func (t *target) CheckWorkload(_ context.Context, spec sdk.InstanceSpec) error {
	spec.ID = "check" // for placeholders
	_, err := t.plan(spec)
	return err
}
