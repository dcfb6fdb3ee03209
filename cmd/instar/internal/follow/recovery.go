package follow

import (
	"context"
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Recovery is done when the recovery after a restore has ended.
func Recovery(api *client.Client) Progress {
	return func(ctx context.Context) (string, error) {
		_, err := api.Recovery(ctx)
		if core.IsNotFound(err) {
			return "", nil
		}
		if paused := PausedTargets(ctx, api); len(paused) > 0 {
			return "target " + paused[0].ID + " is paused, until: instar target resume", err
		}
		return "missing instances are being created, and the traffic moves to the restored revisions", err
	}
}

// PausedTargets returns the targets for whose resume a recovery waits. It serves only messages, so it ignores errors,
// such as that of an older instard.
func PausedTargets(ctx context.Context, api *client.Client) []core.TargetView {
	all, _ := connect.All(ctx, api.Targets, client.List{})
	return slices.DeleteFunc(all, func(v core.TargetView) bool { return !v.Paused || v.GivenUp })
}
