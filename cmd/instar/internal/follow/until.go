// Package follow waits for the work that a command has started, and shows its progress.
package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

const (
	// pollInterval is the interval at which a command checks what it waits for.
	pollInterval = 250 * time.Millisecond
	// waitLimit is how long commands wait by default.
	waitLimit = 10 * time.Minute
)

// WaitFlags are the flags of commands that wait only with -wait.
func WaitFlags(what string) []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "wait", Usage: "wait until " + what},
		&cli.DurationFlag{
			Name: "timeout", Usage: "with -wait: how long to wait (exit code 3); the work continues", Value: waitLimit,
		},
	}
}

// Until calls poll until it returns an empty text, and prints the text whenever it changes. After -timeout the
// command ends with exit code 3.
func Until(u *ui.UI, c *cli.Context, poll Progress) error {
	limit := c.Duration("timeout")
	if limit <= 0 {
		limit = waitLimit
	}
	ctx, cancel := context.WithTimeout(c.Context, limit)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	last := ""
	for {
		left, err := poll(ctx)
		switch {
		case err == nil && left == "":
			return nil
		case err == nil && left != last:
			if !ui.ForPrograms(c) {
				u.Say("%s\n", left)
			}
			last = left
		case err != nil && !core.Retryable(err) && ctx.Err() == nil:
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			message := "stopped waiting; the work continues"
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				message = fmt.Sprintf("not done after %s; the work continues: %s", limit, last)
			}
			return ui.StoppedWaiting("%s", message).WithHint("instar status")
		}
	}
}

// InitTimeout is how long the first node of a cluster may take to become ready.
const InitTimeout = 5 * time.Minute

// UntilReady waits until a new member is ready.
func UntilReady(u *ui.UI, c *cli.Context, api *client.Client, timeout time.Duration) (uint64, error) {
	ctx, cancel := context.WithTimeout(c.Context, timeout)
	defer cancel()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	waiting := ""
	for {
		health, err := api.Health(ctx)
		if err == nil && health.Ready {
			return health.Seq, nil
		}
		if err == nil && health.Waiting != "" && health.Waiting != waiting && u.IsTerminal {
			waiting = health.Waiting
			u.SayErr("waiting for %s\n", waiting)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if c.Err() != nil {
				return 0, c.Err()
			}
			return 0, ui.StoppedWaiting("the node is a member, but is not ready after %s: it waits for %s",
				timeout, health.Waiting).
				WithHint("it continues in the background; see `instar cluster status` and the log of instard")
		}
	}
}
