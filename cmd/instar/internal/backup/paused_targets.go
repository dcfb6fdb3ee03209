package backup

import (
	"context"

	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// sayPausedTargets names the shared targets that a restore has paused, and the command that resumes them.
func (u commands) sayPausedTargets(ctx context.Context, api *client.Client) {
	paused := follow.PausedTargets(ctx, api)
	for _, v := range paused {
		waiting := ""
		if len(v.Services) > 0 {
			waiting = ", and with it " + english.Some(v.Services, 5)
		}
		u.Say("%s target %s is paused%s\n", u.Style.Warn("!"), v.ID, waiting)
	}
	if len(paused) > 0 {
		u.Say("  unless this is a trial, make sure that the original cluster is gone, then: instar target resume\n")
	}
}
