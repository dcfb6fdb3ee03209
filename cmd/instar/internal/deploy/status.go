package deploy

import (
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui/progress"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

func (u commands) statusCommand() *cli.Command {
	return &cli.Command{
		Name: "status", Usage: "show the state of the cluster",
		Description: "Example:\n  instar status",
		Action:      connect.NoArgument(u.status),
	}
}

func (u commands) status(c *cli.Context, api *client.Client) error {
	s, err := api.Status(c.Context)
	if err != nil {
		return err
	}
	return u.Show(c, s, func() error { return u.printStatus(&s) })
}

func (u commands) printStatus(s *core.Status) error {
	leader := s.Leader
	if leader == "" {
		leader = u.Style.Bad("none (no changes are possible)")
	}
	u.Say("%s %s   leader %s   instard %s   record %d\n", u.Style.Bold("cluster"), s.Origin, leader, s.Version, s.Seq)
	for _, v := range s.Addresses {
		u.Say("%s %s   %s   held by %s\n", u.Style.Bold("address"), v.Address.Name, v.Address.IP, holders(&v))
	}
	for i := range s.Copies {
		u.Say("%s of %s %s\n", u.Style.Bold("copy"), s.Copies[i].Service, u.copyText(&s.Copies[i]))
	}
	for i := range s.Risks {
		u.PrintRisk(&s.Risks[i])
	}
	for _, n := range s.Nodes {
		for _, t := range n.Targets {
			if !t.Healthy || t.Reason != "" { // a healthy target can have a reason, too: an old version of its driver runs
				u.Say("%s %s %s %q on %s: %s\n", u.Style.Bad("!"), t.Kind, t.Driver, t.Name, n.Name, table.Clean(t.Reason))
			}
		}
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
		u.printTroubles(v)
	}
	return nil
}

// printWaiting says what services wait for. Without a leader, it says how old the shown state is.
func (u commands) printWaiting(items []core.ServiceView) {
	for i := range items {
		v := &items[i]
		if !v.AsOf.IsZero() {
			u.Say("%s no leader since %s: this is the state at that time, and failed instances are not replaced\n",
				u.Style.Bad("!"), v.AsOf.Local().Format(time.DateTime))
			return
		}
		if v.Waiting != "" {
			u.Say("%s service %s waits for %s\n", u.Style.Warn("!"), v.Service.Name, table.Clean(v.Waiting))
		}
	}
}

func (u commands) printTroubles(v *core.ServiceView) {
	for i := range v.Drifts {
		u.Say("%s %s: %s\n", u.Style.Warn("!"), v.Service.Name, table.Clean(v.Drifts[i].Sentence(time.Now())))
	}
	for _, t := range v.Troubles[:min(5, len(v.Troubles))] {
		u.Say("%s %s on %s: %s\n", u.Style.Bad("!"), t.Instance, t.Node, table.Clean(t.Message))
	}
	if b := v.Service.Backoff; b != nil && b.Until.After(time.Now()) {
		why := ""
		if b.Reason != "" {
			why = ": " + table.Clean(b.Reason)
		}
		u.Say("%s revision %d of %s has failed %s; next attempt in %s%s\n",
			u.Style.Warn("!"), b.Revision, v.Service.Name, english.Count(b.Failures, "time"),
			table.Span(time.Until(b.Until)), why)
	}
}

func (u commands) printRollout(v *core.RolloutView) {
	for _, line := range progress.Lines(v, time.Now(), u.Style) {
		u.Say("%s\n", line)
	}
}
