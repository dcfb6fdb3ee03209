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
	case a.Note != "":
		u.Say("nothing to change: %s\n", a.Note)
	case a.Receipt.Seq == 0 && len(a.Rollouts) > 0:
		u.Say("nothing to change: rollout %s is already in progress\n", strings.Join(a.Rollouts, ", "))
	case a.Receipt.Seq == 0:
		u.Say("nothing to change\n")
	case len(a.Rollouts) == 0:
		u.SayDone("%s (record %d)\n", done, a.Receipt.Seq)
	case c.Bool("detach"):
		for _, id := range a.Rollouts {
			u.Say("rollout %s has started (record %d); follow it with: instar rollout watch %s\n", id, a.Receipt.Seq, id)
		}
	}
	for i := range a.Policies {
		if v := &a.Policies[i]; v.Level != core.PolicyObserves && !ui.ForPrograms(c) {
			u.Say("%s %s\n", u.Style.Warn("!"), table.Clean(v.Sentence()))
		}
	}
	if len(a.Rollouts) == 0 || c.Bool("detach") {
		return nil
	}
	if want == nil {
		want = ToSucceed
	}
	return Rollouts(u, c, api, a.Rollouts, want)
}
