package main

import (
	"context"
	"fmt"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/progress"
	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

func (u *ui) instanceCommand() *cli.Command {
	return &cli.Command{Name: "instance", Usage: "instances: list, show, replace", Subcommands: []*cli.Command{
		{
			Name: "list", Aliases: []string{"ls"}, Usage: "list the instances of one or all services", ArgsUsage: "[SERVICE]",
			Description: "Example:\n  instar instance list shop -revision 2",
			Flags:       []cli.Flag{&cli.StringFlag{Name: "node", Usage: "only on this `NODE`"}, &cli.IntFlag{Name: "revision", Usage: "only of this `REVISION`"}}, Action: connected(u.instanceList),
		},
		{
			Name: "show", Usage: "show an instance", ArgsUsage: "INSTANCE", Description: "Example:\n  instar instance show shop-7f3k2m",
			Flags: []cli.Flag{atFlag()}, Action: oneArgument("instance", u.instanceShow),
		},
		{
			Name: "replace", Usage: "replace an instance with a new one of the same revision", ArgsUsage: "INSTANCE",
			Description: "The old instance serves until the new one does.\n\nExample:\n  instar instance replace shop-7f3k2m -wait",
			Flags:       append(completionFlags("the old instance has stopped"), reasonFlag()), Action: oneArgument("instance", u.instanceReplace),
		},
	}}
}

func (u *ui) instanceList(c *cli.Context, api *client.Client) error {
	if c.NArg() > 1 {
		return usage("expected at most one service")
	}
	items, err := fetchAll(c.Context, api.InstancesWithUnknown, client.List{Service: c.Args().First(), Node: c.String("node"), Revision: c.Int("revision")})
	if err != nil {
		return err
	}
	return u.show(c, items, func() error { return u.instanceTable(items) })
}

func (u *ui) instanceTable(items []core.InstanceView) error {
	t := table.New("INSTANCE", "REVISION", "NODE", "STATE", "DESIRED", "ADDRESSES", "AGE", "NOTE")
	for _, v := range items {
		i := &v.Instance
		if v.Unknown {
			t.Row(i.ID, "", i.Node, u.style.Warn("unknown"), "", addresses(v.Status), "", note(v))
			continue
		}
		t.Row(i.ID, strconv.Itoa(i.Revision), i.Node, phase(u.style, v), string(i.Desired), addresses(v.Status), span(time.Since(i.Created)), note(v))
	}
	if t.Len() == 0 {
		say(u.out, "no instances\n")
		return nil
	}
	return t.Write(u.out, u.style)
}

func addresses(s *core.InstanceStatus) string {
	if s == nil {
		return ""
	}
	out := make([]string, 0, len(s.Addresses))
	for name, a := range s.Addresses {
		out = append(out, name+"="+a)
	}
	sort.Strings(out)
	return strings.Join(out, " ")
}

func note(v core.InstanceView) string {
	switch {
	case v.Status != nil && v.Status.Failure != nil:
		return value(v.Status.Failure.Message)
	case v.Status != nil && v.Status.Unhealthy != "":
		return value(v.Status.Unhealthy)
	case v.Status != nil && v.Status.Drift != nil:
		return value(v.Status.Drift.Message)
	case v.Status != nil && v.Status.Fetch != nil:
		return strings.TrimSpace(progress.Has(*v.Status.Fetch))
	}
	return value(v.Instance.Reason)
}

func (u *ui) instanceShow(c *cli.Context, api *client.Client, id string) error {
	v, err := api.Instance(c.Context, id, c.Uint64("at"))
	if err != nil {
		return err
	}
	return u.show(c, v, func() error {
		data, err := toYAMLValue(v)
		if err != nil {
			return err
		}
		say(u.out, "%s", data)
		return nil
	})
}

func (u *ui) instanceReplace(c *cli.Context, api *client.Client, id string) error {
	a, err := api.ReplaceInstance(c.Context, writeOptions(c), id)
	if err != nil {
		return err
	}
	if err := u.applied(c, api, a, fmt.Sprintf("instance %s will stop when its replacement serves", id), nil); err != nil || !c.Bool("wait") {
		return err
	}
	err = u.until(c, c.Duration("timeout"), func(ctx context.Context) (string, error) {
		v, err := api.Instance(ctx, id, 0)
		switch {
		case core.IsNotFound(err):
			return "", nil
		case err != nil:
			return "", err
		case v.Instance.Desired != core.DesiredRun:
			return fmt.Sprintf("the replacement serves; instance %s is stopping", id), nil
		}
		return fmt.Sprintf("instance %s serves until its replacement does", id), nil
	})
	if err != nil || machine(c) {
		return err
	}
	say(u.out, "%s instance %s is replaced\n", u.style.Good("✔"), id)
	return nil
}
