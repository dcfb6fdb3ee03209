package deploy

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// ApproveRollout approves the current step of a rollout, or rejects the new revision.
func (o *Operations) ApproveRollout(ctx context.Context, meta core.Meta, id string, reject bool) (core.Applied, error) {
	return o.changeRollout(ctx, meta, id, func(v rollout.View, by string) (rollout.Change, error) {
		return rollout.Approve(v, core.Approval{By: by, Reason: meta.Reason, Rejected: reject}, o.now())
	})
}
