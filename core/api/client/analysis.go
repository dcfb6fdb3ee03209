package client

import (
	"context"

	"github.com/instarhq/instar/core"
)

// Analysis returns the measurements so far of the current step of a rollout, named "service/number". The verdict has no
// outcome.
func (c *Client) Analysis(ctx context.Context, rollout string) (core.Verdict, error) {
	return get[core.Verdict](ctx, c, "/v1/rollouts/"+rollout+"/analysis", nil)
}
