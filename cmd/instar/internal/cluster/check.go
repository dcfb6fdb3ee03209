package cluster

import (
	"cmp"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) clusterCheckCommand() *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "show what the loss of each node would cost",
		Description: "Example:\n  instar cluster check -strict\n\nExits with 1 if a finding is critical.",
		Flags:       []cli.Flag{&cli.BoolFlag{Name: "strict", Usage: "also exit with 1 for warnings"}},
		Action:      connect.NoArgument(u.clusterCheck),
	}
}

func (u commands) clusterCheck(c *cli.Context, api *client.Client) error {
	check, err := api.ClusterCheck(c.Context)
	if err != nil {
		return err
	}
	err = u.Show(c, check, func() error {
		for i, r := range check.Risks {
			if i == 0 || r.Node != check.Risks[i-1].Node {
				u.Say("%s\n", u.Style.Bold(table.Clean(cmp.Or(r.Node, "the cluster"))))
			}
			u.Say("  %-8s ", r.Severity)
			u.PrintRisk(&r)
		}
		return nil
	})
	failed := 0
	for _, r := range check.Risks {
		if r.Severity == core.SeverityCritical || r.Severity == core.SeverityWarning && c.Bool("strict") {
			failed++
		}
	}
	if err != nil || failed == 0 {
		return err
	}
	return ui.Failed("the check fails because of %s", english.Count(failed, "finding"))
}
