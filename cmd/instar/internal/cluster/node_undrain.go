package cluster

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// undrain ends a drain, and tells whether the services that it has stopped are back.
func (u commands) undrain(c *cli.Context, api *client.Client, node string) error {
	applied, err := api.UndrainNode(c.Context, connect.Write(c), node)
	if err != nil {
		return err
	}
	services, err := connect.All(c.Context, api.Services, client.List{})
	if err != nil {
		return err
	}

	served := follow.ServedWith(services, node)
	if c.Bool("wait") {
		ctx, cancel := context.WithTimeout(c.Context, c.Duration("timeout"))
		defer cancel()

		// The leader must first raise the counts of the services that run on every node.
		_ = retry.Pause(ctx, follow.Redraw) // awaitServed reports the end of ctx
		if err := u.awaitServed(ctx, c, api, served); err != nil {
			return err
		}
	}

	return u.Show(c, applied, func() error {
		u.Say("node %s takes instances again\n", node)
		if err := served.Check(services); err != nil && !c.Bool("wait") {
			u.Say("%s %v; before you drain the next node: instar node drain %s -undo -wait\n", u.Style.Warn("!"), err, node)
		}
		return nil
	})
}

// awaitServed waits until services have their healthy instances.
func (u commands) awaitServed(ctx context.Context, c *cli.Context, api *client.Client, served follow.Served) error {
	last := errors.New("the services have not been read")
	for more := true; more; more = retry.Pause(ctx, follow.Redraw) == nil {
		services, err := connect.All(ctx, api.Services, client.List{})
		if err != nil && !core.Retryable(err) && ctx.Err() == nil {
			return err
		}
		if err != nil {
			continue
		}

		missing := served.Check(services)
		if missing == nil {
			return nil
		}
		if missing.Error() != last.Error() && !ui.ForPrograms(c) {
			u.Say("%v\n", missing)
		}
		last = missing
	}
	return ui.StoppedWaiting("stopped waiting; %v", last).WithHint("drain no other node yet; `instar status` shows why")
}
