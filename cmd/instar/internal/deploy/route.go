package deploy

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u commands) routeCommand() *cli.Command {
	return &cli.Command{Name: "route", Usage: "routes: list, show", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "every route with its pools",
			Description: "Example:\n  instar route list", Action: connect.NoArgument(u.routeList),
		},
		{
			Name: "show", Usage: "one route with its endpoints and what the data planes have", ArgsUsage: "ROUTE",
			Description: "Example:\n  instar route show shop", Action: connect.OneArgument("route", u.routeShow),
		},
	}}
}

func (u commands) routeList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Routes, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		t := table.New("ROUTE", "SERVICE", "LISTEN", "MATCH", "POOLS", "GENERATION", "CONFIRMED BY")
		for i := range items {
			r := &items[i].Route
			listen := r.Spec.Listen
			if r.Spec.Link != nil {
				listen = "for " + strings.Join(r.Spec.Link.Callers, ", ")
			}
			t.Row(r.Name, r.Service, listen, r.Spec.Host+r.Spec.Path, u.pools(r), strconv.FormatUint(r.Generation, 10),
				u.confirmed(&items[i]))
		}
		return t.Write(u.Out, u.Style)
	})
}

// pools says which revision gets which share.
func (u commands) pools(r *core.Route) string {
	total := 0
	for _, p := range r.Pools {
		total += p.Weight
	}
	parts := make([]string, 0, len(r.Pools))
	for _, p := range r.Pools {
		switch {
		case p.Weight > 0:
			parts = append(parts, u.Style.Good(fmt.Sprintf("%d:%d%%", p.Revision, 100*p.Weight/total)))
		case p.Preview:
			parts = append(parts, u.Style.Warn(fmt.Sprintf("%d:preview", p.Revision)))
		default:
			parts = append(parts, u.Style.Faint(fmt.Sprintf("%d:warm", p.Revision)))
		}
	}
	return strings.Join(parts, " ")
}

func (u commands) confirmed(v *core.RouteView) string {
	var parts []string
	for _, s := range v.Statuses {
		name := s.Node + "/" + s.Target
		if s.Generation < v.Route.Generation {
			name = u.Style.Bad(fmt.Sprintf("%s (at %d)", name, s.Generation))
		}
		parts = append(parts, name)
	}
	return strings.Join(parts, " ")
}

func (u commands) routeShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Route(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error {
		r := &v.Route
		u.Say("%s   service %s   %s %s   generation %d\n", u.Style.Bold(r.Name), r.Service, r.Spec.Protocol,
			ui.RouteAddress(r.Spec.Host, r.Spec.Listen, r.Spec.Path), r.Generation)
		if r.IsChallenge() {
			u.Say("no service: the nodes answer certificate authorities here\n")
		}
		if r.Hold != nil {
			u.Say("%s no instance: each request waits for one, at most %s\n", u.Style.Warn("!"), r.Hold.Timeout)
		}
		t := table.New("REVISION", "WEIGHT", "PREVIEW", "INSTANCE", "ADDRESS")
		for _, p := range r.Pools {
			for _, e := range p.Endpoints {
				t.Row(strconv.Itoa(p.Revision), strconv.Itoa(p.Weight), yes(p.Preview), e.Instance, e.Address)
			}
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
		for _, s := range v.Statuses {
			u.Say("%s/%s %s has generation %d since %s",
				s.Node, s.Target, s.Driver, s.Generation, s.AppliedAt.Local().Format("15:04:05.000"))
			if s.Failure != "" {
				u.Say("   %s", u.Style.Bad(table.Clean(s.Failure)))
			}
			u.Say("\n")
		}
		return u.observed(v.Observed)
	})
}

// observed shows what the data planes have now, and why requests fail.
func (u commands) observed(all []core.RouteObservation) error {
	for _, o := range all {
		u.Say("\n%s has now\n", u.Style.Bold(o.Node+"/"+o.Target))
		if o.Failure != "" {
			u.Say("%s\n", u.Style.Bad(table.Clean(o.Failure)))
			continue
		}
		if o.Held > 0 {
			u.Say("%d requests that wait\n", o.Held)
		}
		t := table.New("INSTANCE", "STATE", "IN FLIGHT", "REQUESTS", "ERRORS", "WHY REQUESTS FAIL")
		for _, e := range o.Endpoints {
			state := e.State
			if state == "down" {
				state = u.Style.Bad(state)
			}
			t.Row(e.Instance, state, strconv.Itoa(e.InFlight), strconv.FormatUint(e.Requests, 10),
				strconv.FormatUint(e.Errors, 10), table.Clean(e.Reason))
		}
		if err := t.Write(u.Out, u.Style); err != nil {
			return err
		}
	}
	return nil
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return ""
}
