package follow

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// RolloutFlags are the flags of commands that start rollouts.
func RolloutFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "do not wait for the rollouts"},
		&cli.BoolFlag{
			Name: "wait", Usage: "also wait for work that needs no rollout, such as another count or a deletion",
			Action: func(c *cli.Context, wait bool) error {
				if wait && c.Bool("detach") {
					return ui.Usage("-wait and -detach exclude each other")
				}
				return nil
			},
		},
		&cli.DurationFlag{Name: "timeout", Usage: "how long to wait (exit code 3); the rollouts continue"},
	}
}

// Applied prints the result of a change and follows its rollouts. done is what to print if there are none. want is nil
// if every rollout must succeed.
func Applied(u *ui.UI, c *cli.Context, api *client.Client, a core.Applied, done string, want Expectation) error {
	switch {
	case ui.ForPrograms(c):
		if err := u.Show(c, a, nil); err != nil {
			return err
		}
	case a.Note != "", a.Receipt.Seq == 0:
		sayUnchanged(u, &a)
	case len(a.Rollouts) == 0:
		u.SayDone("%s (record %d)\n", done, a.Receipt.Seq)
	case c.Bool("detach"):
		for _, id := range a.Rollouts {
			u.Tell("rollout %s has started (record %d); follow it with: instar rollout watch %s\n", id, a.Receipt.Seq, id)
		}
	}
	if !ui.ForPrograms(c) {
		sayVerdicts(u, &a)
	}
	if len(a.Rollouts) > 0 && !c.Bool("detach") {
		if want == nil {
			want = ToSucceed
		}
		if err := Rollouts(u, c, api, a.Rollouts, want); err != nil {
			return err
		}
	}
	return Rest(u, c, ScaledAsPlanned(api, a.Plan)...)
}

// Rest finishes the parts of a change that need no rollout, if it has any.
func Rest(u *ui.UI, c *cli.Context, pieces ...Progress) error {
	if len(pieces) == 0 {
		return nil
	}
	return Work{Shows: "instar status", Left: All(pieces...), Done: "the services are as desired"}.Finish(u, c)
}

func sayUnchanged(u *ui.UI, a *core.Applied) {
	switch {
	case a.Note != "":
		u.Tell("nothing to change: %s\n", a.Note)
	case len(a.Rollouts) > 0:
		u.Tell("nothing to change: rollout %s is already in progress\n", strings.Join(a.Rollouts, ", "))
	default:
		u.Tell("nothing to change\n")
	}
}

func sayVerdicts(u *ui.UI, a *core.Applied) {
	u.SayWarnings(a.Warnings)
	for i := range a.Policies {
		if v := &a.Policies[i]; v.Level != core.PolicyObserves {
			u.Tell("%s %s\n", u.Style.Warn("!"), table.Clean(v.Sentence()))
		}
	}
}
