package connect

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Action makes the action of a command that calls the API.
func Action(do func(*cli.Context, *client.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		api, err := Client(c)
		if err != nil {
			return err
		}
		return do(c, api)
	}
}

// NoArgument makes the action of a command that calls the API and takes no arguments.
func NoArgument(do func(*cli.Context, *client.Client) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := ui.NoArgument(c); err != nil {
			return err
		}
		return Action(do)(c)
	}
}

// OneArgument makes the action of a command that calls the API and takes one argument. what names it in errors.
func OneArgument(what string, do func(c *cli.Context, api *client.Client, argument string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		argument, err := ui.OneArgument(c, what)
		if err != nil {
			return err
		}
		return Action(func(c *cli.Context, api *client.Client) error { return do(c, api, argument) })(c)
	}
}

// Write are what a change says of itself in the audit log.
func Write(c *cli.Context) client.Write { return client.Write{Reason: c.String("reason")} }

// All reads all items of a list that match a filter, page by page.
func All[T any](
	ctx context.Context, read func(context.Context, client.List) (core.Page[T], error), filter client.List,
) ([]T, error) {
	var out []T
	filter.Limit = 1000
	for {
		p, err := read(ctx, filter)
		if err != nil {
			return nil, err
		}
		out = append(out, p.Items...)
		if p.Next == "" {
			return out, nil
		}
		filter.Cursor = p.Next
	}
}
