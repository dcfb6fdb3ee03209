package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// stableAfterFailures is how long instances must last after their predecessors have failed. A program without a health
// check is healthy between any two crashes.
const stableAfterFailures = 10 * time.Second

func (u commands) waitCommand() *cli.Command {
	return &cli.Command{
		Name: "wait", Usage: "wait until services are rolled out and healthy", ArgsUsage: "SERVICE...",
		Description: "Returns when the latest rollout of each service is done, all its instances are healthy, and it has " +
			"no critical problem.\nThe exit code is 1 if that rollout has failed, and 3 after the timeout.\n\n" +
			"Example:\n  instar wait db shop -timeout 2m",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3)", Value: 10 * time.Minute},
			&cli.BoolFlag{Name: "healthy", Usage: "ignore rollouts: any revision may serve"},
		},
		Action: connect.Action(u.wait),
	}
}

func (u commands) wait(c *cli.Context, api *client.Client) error {
	if c.NArg() == 0 {
		return ui.Usage("expected the name of a service").WithHint("instar wait shop")
	}
	if c.Duration("timeout") <= 0 {
		return ui.Usage("-timeout must be positive").WithHint("to check without waiting: instar status -check SERVICE")
	}
	var views []core.ServiceView
	err := follow.Until(u.UI, c, func(ctx context.Context) (first string, err error) {
		views = nil
		for _, name := range c.Args().Slice() {
			named, err := connect.Named(ctx, api, name)
			if err != nil {
				return "", err
			}
			views = append(views, named...)
		}

		for i := range views { // all of them, so that a failure does not wait for a slow service
			left, err := leftToServe(ctx, api, &views[i], c.Bool("healthy"))
			if err != nil {
				return "", err
			}
			first = cmp.Or(first, table.Clean(left))
		}
		return first, nil
	})
	if err != nil {
		return err
	}
	return u.Show(c, views, func() error {
		for i := range views {
			s := &views[i].Service
			result := fmt.Sprintf("service %s: revision %d, %d of %d healthy", s.Name, s.Active, views[i].Healthy, s.Count)
			if r := views[i].Rollout; r != nil && r.Rollout.Warning() != "" && !c.Bool("healthy") {
				u.SayWarnings([]string{result + ", but in its rollout " + r.Rollout.Warning()})
			} else {
				u.SayDone("%s\n", result)
			}
		}
		return nil
	})
}

// leftToServe says why a service is not ready; empty: it is. It fails if waiting cannot help.
func leftToServe(ctx context.Context, api *client.Client, v *core.ServiceView, anyRevision bool) (string, error) {
	s := &v.Service
	switch {
	case s.Deleting:
		return "", ui.Failed("service %s is being deleted", s.Name)
	case !v.AsOf.IsZero():
		return "there is no leader, so the state of service " + s.Name + " is not known", nil
	case v.Rollout == nil, anyRevision && s.Active > 0:
	case !v.Rollout.Rollout.Phase.Done():
		return fmt.Sprintf("rollout %s is %s", v.Rollout.Rollout.ID(), v.Rollout.Rollout.Phase), nil
	case !v.Rollout.Rollout.Phase.Good():
		id := v.Rollout.Rollout.ID()
		return "", ui.Failed("rollout %s has not succeeded", id).
			WithHint("`instar rollout show %s` says why; with -healthy, an earlier revision may serve", id)
	}
	risks, err := problemsOf(ctx, api, s.Name)
	if err != nil {
		return "", err
	}
	switch i := slices.IndexFunc(risks, func(r core.Risk) bool {
		return r.Service == s.Name && r.Severity == core.SeverityCritical || r.Code == core.ProblemEnsembleNoPrimary
	}); {
	case i >= 0:
		return risks[i].Message, nil
	case v.Healthy < s.Count:
		return fmt.Sprintf("service %s: %d of %d healthy", s.Name, v.Healthy, s.Count), nil
	case s.Count > 0 && s.Backoff != nil && time.Since(s.Backoff.Until).Abs() < stableAfterFailures:
		return "service " + s.Name + " has just failed: waiting whether its new instances last", nil
	}
	return follow.MemberLeft(v), nil
}
