package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	addressExample = `address "public" { ip = "10.0.0.100" }`
	// steadyLooks is how often in a row a new address must have one holder. Nodes that do not hear each other take it
	// one after the other.
	steadyLooks = 6
)

func (u commands) addressCommand() *cli.Command {
	return &cli.Command{
		Name: "address", Usage: "IP addresses that move to another node when theirs fails: list, remove, resume",
		Subcommands: []*cli.Command{
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list floating addresses with the nodes that hold them",
				Description: "An address is declared with " + addressExample + ".\n\nExample:\n  instar address list",
				Action:      connect.NoArgument(u.addressList),
			},
			{
				Name: "remove", Aliases: []string{"rm"}, Usage: "remove a floating address", ArgsUsage: "ADDRESS",
				Description: "Its IP stops answering. The routes go on serving at the nodes' own addresses.\n\n" +
					"Example:\n  instar address remove public -wait",
				Flags:  append(follow.WaitFlags("no node has its IP"), ui.YesFlag(), ui.ReasonFlag()),
				Action: connect.OneArgument("address", u.addressRemove),
			},
			{
				Name: "resume", Usage: "let a restored cluster take an address that is free now", ArgsUsage: "ADDRESS",
				Description: "A restore pauses an address that another machine answers.\n\n" +
					"Example:\n  instar address resume public",
				Flags: []cli.Flag{
					ui.ReasonFlag(),
					&cli.DurationFlag{Name: "timeout", Value: time.Minute, Usage: "how long to wait for a holder (exit code 3)"},
				},
				Action: connect.OneArgument("address", u.addressResume),
			},
		},
	}
}

func (u commands) addressList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Addresses, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no addresses; declare one with %s\n", addressExample)
			return nil
		}
		t := table.New("ADDRESS", "IP", "HELD BY", "NODES", "ROUTER ID")
		for _, v := range items {
			t.Row(v.Address.Name, v.Address.IP, holders(&v), strings.Join(v.Nodes, ", "), strconv.Itoa(v.Address.RouterID))
		}
		return t.Write(u.Out, u.Style)
	})
}

func holders(v *core.AddressView) string {
	if len(v.Holders) == 0 && v.Address.Paused != "" {
		return "no node (paused since a restore)"
	}
	if len(v.Holders) == 0 && len(v.Unreachable) > 0 {
		return "no node that answers"
	}
	return cmp.Or(strings.Join(v.Holders, ", "), "no node")
}

func findAddress(ctx context.Context, api *client.Client, name string) (core.AddressView, error) {
	items, err := connect.All(ctx, api.Addresses, client.List{})
	if err != nil {
		return core.AddressView{}, err
	}
	at := slices.IndexFunc(items, func(v core.AddressView) bool { return v.Address.Name == name })
	if at < 0 {
		return core.AddressView{}, core.Errorf(core.CodeNotFound, "no address named %q", name).
			WithHint("`instar address list` lists the addresses")
	}
	return items[at], nil
}

func (u commands) addressRemove(c *cli.Context, api *client.Client, name string) error {
	v, err := findAddress(c.Context, api, name)
	if err != nil {
		return err
	}
	if err := u.Confirm(c, fmt.Sprintf("Stop answering at %s?", v.Address.IP)); err != nil {
		return err
	}
	applied, err := api.RemoveAddress(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}
	left := func(ctx context.Context) (string, error) {
		status, err := api.ClusterStatus(ctx)
		for _, m := range status.Members {
			switch {
			case m.Replica == nil && slices.Contains(v.Nodes, m.Member.Name):
				return fmt.Sprintf("%s may have %s until its instard answers again", m.Member.Name, v.Address.IP), nil
			case m.Replica != nil && (m.Replica.Seq < applied.Receipt.Seq || m.Replica.Holds(v.Address.IP)):
				return fmt.Sprintf("waiting for %s to release %s", m.Member.Name, v.Address.IP), nil
			}
		}
		return "", err
	}
	return follow.Work{
		Begun: "address " + name + " is being removed", Shows: "ping " + v.Address.IP, Left: left,
		Done: "no node has " + v.Address.IP,
	}.FollowApplied(u.UI, c, applied)
}

func (u commands) addressResume(c *cli.Context, api *client.Client, name string) error {
	applied, err := api.ResumeAddress(c.Context, connect.Write(c), name)
	if err != nil {
		return err
	}

	var v core.AddressView
	err = follow.Until(u.UI, c, func(ctx context.Context) (left string, err error) {
		v, err = findAddress(ctx, api, name)
		if len(v.Holders) != 1 {
			left = "waiting for one node to hold address " + name
		}
		return left, err
	})
	if err != nil {
		return err
	}
	return u.Done(c, applied, "address %s (%s) is held by %s", name, v.Address.IP, holders(&v))
}

// awaitHolders waits until each address of a plan has one holder.
func (u commands) awaitHolders(c *cli.Context, api *client.Client, plan *core.Plan) error {
	for _, p := range plan.Addresses {
		var v core.AddressView
		looks := 0
		err := follow.Until(u.UI, c, func(ctx context.Context) (left string, err error) {
			v, err = findAddress(ctx, api, p.Address)
			if err != nil && !core.IsNotFound(err) { // the node may not have the record yet
				return "", err
			}
			looks++
			if len(v.Holders) != 1 || v.Address.IP != p.IP {
				looks = 0
			}
			switch {
			case v.Address.Paused != "" && v.Address.IP == p.IP:
				return "", ui.Failed("address %s is paused since a restore: %s", p.Address, v.Address.Paused).
					WithHint("unless this cluster is a trial, free the IP, then: instar address resume %s", p.Address)
			case len(v.Holders) > 1:
				return fmt.Sprintf("address %s is held by %s; if that stays so, let their firewalls pass IP protocol 112",
					p.Address, english.And(v.Holders)), nil
			case looks == steadyLooks || looks > 0 && p.Action == core.ActionNone:
				return "", nil
			}
			return "waiting for one node to hold address " + p.Address, nil
		})
		if err != nil {
			return err
		}
		if !ui.ForPrograms(c) {
			u.SayDone("address %s (%s) is held by %s\n", p.Address, p.IP, holders(&v))
		}
	}
	return nil
}
