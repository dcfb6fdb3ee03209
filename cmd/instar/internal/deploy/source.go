package deploy

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/declaration"
	"github.com/instarhq/instar/cmd/instar/internal/follow"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// sourcePollEvery is how often the client asks whether the leader has read a branch.
const sourcePollEvery = 200 * time.Millisecond

func (u commands) sourceCommand() *cli.Command {
	return &cli.Command{
		Name: "source", Usage: "follow Git repositories: apply, plan, list, show, sync, pause, resume, delete",
		Subcommands: []*cli.Command{
			{
				Name: "apply", Usage: "declare sources, and wait until their branches are applied", ArgsUsage: "FILE|DIR…",
				Description: "Shows what the branches would change, and asks for confirmation.\n\nExample:\n" +
					"  instar source apply source.hcl",
				Flags:  append(declaration.Flags(), append(follow.RolloutFlags(), ui.YesFlag(), ui.ReasonFlag())...),
				Action: connect.Action(u.sourceApply),
			},
			{
				Name: "plan", Usage: "show what sources and their branches would change", ArgsUsage: "FILE|DIR…",
				Description: "Exit code 0: no change, 2: changes, 1: error.\n\nExample:\n  instar source plan source.hcl",
				Flags:       declaration.Flags(), Action: connect.Action(u.sourcePlan),
			},
			{
				Name: "list", Aliases: []string{"ls"}, Usage: "list sources with their commits",
				Description: "Example:\n  instar source list", Action: connect.NoArgument(u.sourceList),
			},
			{
				Name: "show", Usage: "show a source with its errors", ArgsUsage: "NAME",
				Description: "Example:\n  instar source show prod", Action: connect.OneArgument("source", u.sourceShow),
			},
			{
				Name: "sync", Usage: "apply the branch now, and wait for its rollouts", ArgsUsage: "NAME",
				Description: "It also applies a commit that was applied before: it undoes manual changes, and repeats " +
					"failed rollouts.\n\nExample:\n  instar source sync prod",
				Flags: append(follow.RolloutFlags(), ui.ReasonFlag()), Action: u.changeSource((*client.Client).SyncSource, ""),
			},
			{
				Name: "pause", Usage: "stop applying the branch", ArgsUsage: "NAME",
				Description: "Rollouts in progress continue.\n\nExample:\n  instar source pause prod -reason incident",
				Flags:       []cli.Flag{ui.ReasonFlag()}, Action: u.changeSource((*client.Client).PauseSource, "is paused"),
			},
			{
				Name: "resume", Usage: "apply the branch again, and wait for its rollouts", ArgsUsage: "NAME",
				Description: "It undoes manual changes.\n\nExample:\n  instar source resume prod",
				Flags:       append(follow.RolloutFlags(), ui.ReasonFlag()),
				Action:      u.changeSource((*client.Client).ResumeSource, ""),
			},
			{
				Name: "delete", Aliases: []string{"rm"}, Usage: "delete a source; its services keep running",
				ArgsUsage: "NAME", Description: "Example:\n  instar source delete prod",
				Flags:  []cli.Flag{ui.ReasonFlag()},
				Action: u.changeSource((*client.Client).DeleteSource, "is deleted; its services keep running"),
			},
		},
	}
}

// changeSource returns the action of a command that changes a source. It prints done; if that is empty, it waits for
// the branch.
func (u commands) changeSource(
	change func(*client.Client, context.Context, client.Write, string) (core.Receipt, error), done string,
) cli.ActionFunc {
	return connect.OneArgument("source", func(c *cli.Context, api *client.Client, name string) error {
		receipt, err := change(api, c.Context, connect.Write(c), name)
		switch {
		case err != nil:
			return err
		case done != "":
			return u.Done(c, receipt, "source %s %s", name, done)
		}
		return u.followSource(c, api, name)
	})
}

// followSource waits until the leader has tried the branch, prints the source, and follows its rollouts.
func (u commands) followSource(c *cli.Context, api *client.Client, name string) error {
	v, err := u.awaitSource(c, api, name)
	if errors.Is(err, context.DeadlineExceeded) {
		return core.Errorf(core.CodeTimeout, "the leader has not applied the branch of source %q yet", name).
			WithHint("it continues; see `instar source show %s`", name)
	}
	if err != nil {
		return err
	}
	if err := u.Show(c, v, func() error { return u.printSource(&v) }); err != nil || c.Bool("detach") {
		return err
	}
	switch {
	case v.State == core.SourceRollingOut:
		err = u.followCommit(c, api, &v)
	case v.State.IsFailure():
		return ui.ErrReported
	}
	if err != nil || !c.Bool("wait") || v.Status.Applied == nil {
		return err
	}
	pieces := []follow.Progress{follow.Deleted(api, v.Status.Applied.Pruned...)}
	for _, service := range v.Status.Services {
		pieces = append(pieces, follow.Serves(api, service))
	}
	return follow.Rest(u.UI, c, pieces...)
}

func (u commands) awaitSource(c *cli.Context, api *client.Client, name string) (core.SourceView, error) {
	var timeout <-chan time.Time
	if d := c.Duration("timeout"); d > 0 {
		timeout = time.After(d)
	}
	if !ui.ForPrograms(c) {
		defer u.Waiting("the leader reads the repository")()
	}
	for {
		v, err := api.Source(c.Context, name)
		if err != nil || v.State != core.SourcePending || c.Bool("detach") {
			return v, err
		}
		select {
		case <-c.Done():
			return v, c.Err()
		case <-timeout:
			return v, context.DeadlineExceeded
		case <-time.After(sourcePollEvery):
		}
	}
}

func (u commands) sourceList(c *cli.Context, api *client.Client) error {
	items, err := connect.All(c.Context, api.Sources, client.List{})
	if err != nil {
		return err
	}
	return u.Show(c, items, func() error {
		if len(items) == 0 {
			u.Say("no sources; to follow a Git repository: instar source apply FILE\n")
			return nil
		}
		t := table.New("NAME", "STATE", "COMMIT", "APPLIED", "BRANCH", "URL")
		for i := range items {
			v, applied := &items[i], core.AppliedCommit{}
			if v.Status.Applied != nil {
				applied = *v.Status.Applied
			}
			t.Row(v.Source.Name, u.sourceState(v.State), applied.Commit.Short(), table.Ago(applied.At),
				table.Clean(v.Source.Spec.Branch), table.Clean(v.Source.Spec.URL))
		}
		return t.Write(u.Out, u.Style)
	})
}

func (u commands) sourceState(s core.SourceState) string {
	switch {
	case s.IsFailure():
		return u.Style.Bad(string(s))
	case s == core.SourceApplied:
		return u.Style.Good(string(s))
	}
	return u.Style.Warn(string(s))
}

func (u commands) sourceShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Source(c.Context, name)
	if err != nil {
		return err
	}
	return u.Show(c, v, func() error { return u.printSource(&v) })
}

func (u commands) printSource(v *core.SourceView) error {
	s := &v.Source.Spec
	u.Say("%s   %s   %s\n", u.Style.Bold("source "+v.Source.Name), u.sourceState(v.State), table.Clean(v.Message))
	row := func(name, text string) {
		if text != "" {
			u.Say("  %-11s %s\n", name, table.Clean(text))
		}
	}
	row("follows", s.URL+", branch "+s.Branch+", path "+s.Path+", every "+time.Duration(s.Interval).String())
	if a := v.Status.Applied; a != nil {
		row("applied", a.Commit.Short()+" "+a.Commit.Subject+" ("+a.Commit.Author+"), "+table.Ago(a.At))
		row("signed by", a.Commit.Signer)
		row("pruned", table.List(a.Pruned))
		for _, note := range a.Notes {
			row("note", note)
		}
	}
	row("services", table.List(v.Status.Services))
	row("undeclared", table.List(v.Status.Undeclared))
	for _, d := range v.Differences {
		row("differs", string(d.Kind)+" "+d.Name+": "+d.Message)
	}
	for _, f := range []*core.Failing{v.Status.Reporting, v.Status.Planning} {
		if f != nil {
			row("forge", f.Error+" (first "+table.Ago(f.Since)+")")
		}
	}
	if v.State == core.SourceRefused {
		u.printIndented(v.Status.Refused.Detail)
	}
	return nil
}

func (u commands) printIndented(text string) {
	for line := range strings.Lines(text) {
		u.Say("  %s\n", table.Clean(strings.TrimSuffix(line, "\n")))
	}
}

// followCommit waits for the rollouts of the applied commit. It fails if the source does, which is also the case if a
// broken revision has kept the traffic.
func (u commands) followCommit(c *cli.Context, api *client.Client, v *core.SourceView) error {
	if err := follow.Rollouts(u.UI, c, api, v.Status.Applied.Rollouts, follow.ToSucceed); err != nil {
		return err
	}

	after, err := api.Source(c.Context, v.Source.Name)
	if err == nil && after.State == core.SourceFailed {
		return ui.Failed("source %s: %s", v.Source.Name, after.Message)
	}
	return err
}
