package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// sourcePollEvery is how often the client asks whether the leader has read a branch.
const sourcePollEvery = 200 * time.Millisecond

func (u *ui) sourceCommand() *cli.Command {
	return &cli.Command{Name: "source", Usage: "follow Git repositories: apply, plan, list, show, sync, pause, resume, delete", Subcommands: []*cli.Command{
		{
			Name: "apply", Usage: "declare sources, and wait until their branches are applied", ArgsUsage: "FILE|DIR…",
			Description: "Shows what the branches would change, and asks for confirmation.\n\nExample:\n  instar source apply source.hcl",
			Flags:       append(specFlags(), append(waitFlags(), yesFlag(), reasonFlag())...), Action: connected(u.sourceApply),
		},
		{
			Name: "plan", Usage: "show what sources and their branches would change", ArgsUsage: "FILE|DIR…",
			Description: "Exit code 0: no change, 2: changes, 1: error.\n\nExample:\n  instar source plan source.hcl",
			Flags:       specFlags(), Action: connected(u.sourcePlan),
		},
		{Name: "list", Aliases: []string{"ls"}, Usage: "list sources with their commits", Description: "Example:\n  instar source list", Action: noArgument(u.sourceList)},
		{Name: "show", Usage: "show a source with its errors", ArgsUsage: "NAME", Description: "Example:\n  instar source show prod", Action: oneArgument("source", u.sourceShow)},
		{
			Name: "sync", Usage: "apply the branch now, and wait for its rollouts", ArgsUsage: "NAME",
			Description: "It also applies a commit that was applied before: it undoes manual changes, and repeats failed rollouts.\n\nExample:\n  instar source sync prod",
			Flags:       append(waitFlags(), reasonFlag()), Action: u.changeSource((*client.Client).SyncSource, ""),
		},
		{
			Name: "pause", Usage: "stop applying the branch", ArgsUsage: "NAME", Description: "Rollouts in progress continue.\n\nExample:\n  instar source pause prod -reason incident",
			Flags: []cli.Flag{reasonFlag()}, Action: u.changeSource((*client.Client).PauseSource, "is paused"),
		},
		{
			Name: "resume", Usage: "apply the branch again, and wait for its rollouts", ArgsUsage: "NAME", Description: "It undoes manual changes.\n\nExample:\n  instar source resume prod",
			Flags: append(waitFlags(), reasonFlag()), Action: u.changeSource((*client.Client).ResumeSource, ""),
		},
		{
			Name: "delete", Aliases: []string{"rm"}, Usage: "delete a source; its services keep running", ArgsUsage: "NAME", Description: "Example:\n  instar source delete prod",
			Flags: []cli.Flag{reasonFlag()}, Action: u.changeSource((*client.Client).DeleteSource, "is deleted; its services keep running"),
		},
	}}
}

// changeSource returns the action of a command that changes a source. It prints done; if that is empty, it waits for the branch.
func (u *ui) changeSource(change func(*client.Client, context.Context, client.Write, string) (core.Receipt, error), done string) cli.ActionFunc {
	return oneArgument("source", func(c *cli.Context, api *client.Client, name string) error {
		receipt, err := change(api, c.Context, writeOptions(c), name)
		switch {
		case err != nil:
			return err
		case done != "":
			return u.done(c, receipt, "source %s %s", name, done)
		}
		return u.followSource(c, api, name)
	})
}

// followSource waits until the leader has tried the branch, prints the source, and follows its rollouts.
func (u *ui) followSource(c *cli.Context, api *client.Client, name string) error {
	v, err := u.awaitSource(c, api, name)
	if errors.Is(err, context.DeadlineExceeded) {
		return core.Errorf(core.CodeTimeout, "the leader has not applied the branch of source %q yet", name).WithHint("it continues; see `instar source show %s`", name)
	}
	if err != nil {
		return err
	}
	if err := u.show(c, v, func() error { return u.printSource(&v) }); err != nil || c.Bool("detach") {
		return err
	}
	switch {
	case v.State == core.SourceRollingOut:
		return u.wait(c.Context, api, v.Status.Applied.Rollouts, toSucceed, c.Duration("timeout"), machine(c))
	case v.State.IsFailure():
		return &exitError{code: exitFailed}
	}
	return nil
}

func (u *ui) awaitSource(c *cli.Context, api *client.Client, name string) (core.SourceView, error) {
	var timeout <-chan time.Time
	if d := c.Duration("timeout"); d > 0 {
		timeout = time.After(d)
	}
	if !machine(c) {
		defer u.waiting("the leader reads the repository")()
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

func (u *ui) sourceList(c *cli.Context, api *client.Client) error {
	items, err := fetchAll(c.Context, api.Sources, client.List{})
	if err != nil {
		return err
	}
	return u.show(c, items, func() error {
		if len(items) == 0 {
			say(u.out, "no sources; to follow a Git repository: instar source apply FILE\n")
			return nil
		}
		t := table.New("NAME", "STATE", "COMMIT", "APPLIED", "BRANCH", "URL")
		for i := range items {
			v, applied := &items[i], core.AppliedCommit{}
			if v.Status.Applied != nil {
				applied = *v.Status.Applied
			}
			t.Row(v.Source.Name, u.sourceState(v.State), applied.Commit.Short(), ago(applied.At), table.Clean(v.Source.Spec.Branch), table.Clean(v.Source.Spec.URL))
		}
		return t.Write(u.out, u.style)
	})
}

func (u *ui) sourceState(s core.SourceState) string {
	switch {
	case s.IsFailure():
		return u.style.Bad(string(s))
	case s == core.SourceApplied:
		return u.style.Good(string(s))
	}
	return u.style.Warn(string(s))
}

func (u *ui) sourceShow(c *cli.Context, api *client.Client, name string) error {
	v, err := api.Source(c.Context, name)
	if err != nil {
		return err
	}
	return u.show(c, v, func() error { return u.printSource(&v) })
}

func (u *ui) printSource(v *core.SourceView) error {
	s := &v.Source.Spec
	say(u.out, "%s   %s   %s\n", u.style.Bold("source "+v.Source.Name), u.sourceState(v.State), table.Clean(v.Message))
	row := func(name, text string) {
		if text != "" {
			say(u.out, "  %-11s %s\n", name, table.Clean(text))
		}
	}
	row("follows", s.URL+", branch "+s.Branch+", path "+s.Path+", every "+time.Duration(s.Interval).String())
	if a := v.Status.Applied; a != nil {
		row("applied", a.Commit.Short()+" "+a.Commit.Subject+" ("+a.Commit.Author+"), "+ago(a.At))
		row("signed by", a.Commit.Signer)
		row("pruned", list(a.Pruned))
	}
	row("services", list(v.Status.Services))
	row("undeclared", list(v.Status.Undeclared))
	for _, d := range v.Differences {
		row("differs", string(d.Kind)+" "+d.Name+": "+d.Message)
	}
	for _, f := range []*core.Failing{v.Status.Reporting, v.Status.Planning} {
		if f != nil {
			row("forge", f.Error+" (first "+ago(f.Since)+")")
		}
	}
	if v.State == core.SourceRefused {
		u.printIndented(v.Status.Refused.Detail)
	}
	return nil
}

func (u *ui) printIndented(text string) {
	for line := range strings.Lines(text) {
		say(u.out, "  %s\n", table.Clean(strings.TrimSuffix(line, "\n")))
	}
}
