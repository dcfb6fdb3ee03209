package deploy

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/progress"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the problems and the state of the cluster, or of one service", ArgsUsage: "[SERVICE]",
		Description: "Each problem comes with its cause, what instar does next, and what you can do.\n\n" +
			"Example:\n  instar status\n  instar status shop\n  instar status -check -ignore maintenance",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "check", Usage: "for monitoring: print only problems, and exit with 1 if there are any"},
			&cli.StringFlag{
				Name: "severity", Value: string(core.SeverityWarning),
				Usage: "with -check: the lowest `SEVERITY` that counts: notice, warning or critical",
			},
			&cli.StringSliceFlag{Name: "ignore", Usage: "with -check: problems with this `CODE` do not count"},
		},
		Action: connect.Action(u.status),
	}
}

func (u commands) status(c *cli.Context, api *client.Client) error {
	switch {
	case c.NArg() > 1:
		return ui.Usage("expected at most one service").WithHint("instar status shop")
	case core.Severity(c.String("severity")).Compare(core.SeverityNotice) < 0:
		return ui.Usage("%q is not a severity: use notice, warning or critical", c.String("severity"))
	case !c.Bool("check") && (c.IsSet("severity") || c.IsSet("ignore")):
		return ui.Usage("-severity and -ignore need -check")
	case c.NArg() == 1:
		return u.serviceShow(c, api, c.Args().First())
	}
	s, err := statusWithProblems(c.Context, api)
	if err != nil {
		return err
	}
	if c.Bool("check") {
		return u.check(c, s.Risks)
	}
	return u.Show(c, s, func() error { return u.printStatus(&s) })
}

func (u commands) printStatus(s *core.Status) error {
	leader := s.Leader
	if leader == "" {
		leader = u.Style.Bad("none (no changes are possible)")
	}
	u.Tell("%s %s   leader %s   instard %s   record %d\n", u.Style.Bold("cluster"), s.Origin, leader, s.Version, s.Seq)
	u.PrintRisks(s.Risks)
	for _, v := range s.Addresses {
		u.Tell("%s %s   %s   held by %s\n", u.Style.Bold("address"), v.Address.Name, v.Address.IP, holders(&v))
	}
	u.printEnsembles(s.Services)
	for i := range s.Copies {
		u.Tell("%s of %s %s\n", u.Style.Bold("copy"), s.Copies[i].Service, u.copyText(&s.Copies[i]))
	}
	u.Say("\n")
	if err := u.serviceTable(s.Services); err != nil {
		return err
	}
	for i := range s.Services {
		v := &s.Services[i]
		if v.Rollout != nil && !v.Rollout.Rollout.Phase.Done() {
			u.Say("\n")
			u.printRollout(v.Rollout)
		}
		u.printTroubles(v, s.Risks)
	}
	return nil
}

// printWaiting says what services wait for. Without a leader, it says how old the shown state is.
func (u commands) printWaiting(items []core.ServiceView) {
	for i := range items {
		v := &items[i]
		if !v.AsOf.IsZero() {
			u.Tell("%s no leader since %s: this is the state at that time, and failed instances are not replaced\n",
				u.Style.Bad("!"), v.AsOf.Local().Format(time.DateTime))
			return
		}
		if v.Waiting != "" {
			u.Tell("%s service %s waits for %s\n", u.Style.Warn("!"), v.Service.Name, table.Clean(v.Waiting))
		}
	}
}

// printTroubles prints the instances that are not healthy, unless a problem explains them.
func (u commands) printTroubles(v *core.ServiceView, risks []core.Risk) {
	explains := func(r core.Risk) bool {
		waitsForNode := r.Code == core.ProblemFailover || r.Code == core.ProblemWaitsForNode
		return r.Service == v.Service.Name && (r.Cause != nil || waitsForNode)
	}
	if slices.ContainsFunc(risks, explains) {
		return
	}
	for _, t := range v.Troubles[:min(5, len(v.Troubles))] {
		u.Tell("%s %s on %s: %s\n", u.Style.Bad("!"), t.Instance, t.Node, table.Clean(t.Message))
	}
	if more := len(v.Troubles) - 5; more > 0 {
		u.Tell("  and %d more: instar instance list %s\n", more, v.Service.Name)
	}
}

func (u commands) printRollout(v *core.RolloutView) {
	for _, line := range progress.Lines(v, time.Now(), u.Style) {
		u.Tell("%s\n", line)
	}
	u.Say("%s", progress.Output(v))
}
