package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

const (
	// pollInterval is the interval at which a command checks what it waits for.
	pollInterval = 250 * time.Millisecond
	// waitLimit is how long commands wait by default.
	waitLimit = 10 * time.Minute
)

// completionFlags are the flags of commands that wait only with -wait.
func completionFlags(what string) []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "wait", Usage: "wait until " + what},
		&cli.DurationFlag{Name: "timeout", Usage: "with -wait: how long to wait (exit code 3); the work continues", Value: waitLimit},
	}
}

// until calls poll until it returns an empty text, and prints the text whenever it changes. After limit the command ends
// with exit code 3.
func (u *ui) until(c *cli.Context, limit time.Duration, poll func(context.Context) (left string, err error)) error {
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
			if !machine(c) {
				say(u.out, "%s\n", left)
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
			return &exitError{code: exitTimeout, message: message, hint: "instar status"}
		}
	}
}

// waitFlags are the flags of commands that start rollouts.
func waitFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "do not wait for the rollouts"},
		&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3); the rollouts continue"},
	}
}

// untilRolledBack waits for rollouts of the plan's services that are rolling back, because no other rollout can start before. waited
// reports whether there were any.
func (u *ui) untilRolledBack(c *cli.Context, api *client.Client, plan *core.Plan) (waited bool, err error) {
	for i := range plan.Services {
		v, err := api.Service(c.Context, plan.Services[i].Service, 0)
		switch {
		case core.IsNotFound(err), err == nil && (v.Rollout == nil || v.Rollout.Rollout.Phase != core.RolloutRollingBack):
			continue
		case err != nil:
			return waited, err
		}
		waited = true
		r := v.Rollout.Rollout
		err = u.until(c, c.Duration("timeout"), func(ctx context.Context) (string, error) {
			now, err := api.Rollout(ctx, r.ID())
			if err != nil || now.Rollout.Phase.Over() {
				return "", err
			}
			return fmt.Sprintf("rollout %s is rolling back to revision %d: waiting until it is over", r.ID(), r.From), nil
		})
		if err != nil {
			return waited, err
		}
	}
	return waited, nil
}

// untilDeleted waits for services of the set that are being deleted, because they are created again. waited reports whether there
// were any.
func (u *ui) untilDeleted(c *cli.Context, api *client.Client, set *core.Set) (waited bool, err error) {
	for i := range set.Services {
		name := set.Services[i].Name
		v, err := api.Service(c.Context, name, 0)
		switch {
		case core.IsNotFound(err), err == nil && !v.Service.Deleting:
			continue
		case err != nil:
			return waited, err
		}
		waited = true
		if err := u.until(c, c.Duration("timeout"), deletion(api, name)); err != nil {
			return waited, err
		}
	}
	return waited, nil
}

// deletion returns what is left of a service that is being deleted, for until.
func deletion(api *client.Client, name string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, name, 0)
		switch {
		case core.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case !v.Service.Deleting:
			return "", nil // it has been created again
		}
		p, err := api.Instances(ctx, client.List{Service: name, Limit: 1000})
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("service %s is being deleted: %s left", name, instances(len(p.Items))), nil
	}
}
