// Package setup has the commands that install, upgrade and configure a cluster over ssh.
//
// They keep no state. Each run reads the facts of all machines, and a pure function computes what is missing. So the
// same command continues a run that was interrupted. They call the cluster through the client on its machines.
package setup

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/remote"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// Commands returns subcommands of instar cluster.
func Commands(u *ui.UI) []*cli.Command {
	common := []cli.Flag{
		&cli.BoolFlag{Name: "plan", Usage: "only show what would be done"}, ui.YesFlag(),
		&cli.DurationFlag{Name: "timeout", Value: 5 * time.Minute, Usage: "how long to wait for each node"},
	}
	common = append(releaseFlags(), common...)
	return []*cli.Command{
		{
			Name: "up", Usage: "set up a cluster over ssh, or add machines to it, and log in", ArgsUsage: "[USER@]MACHINE…",
			Description: "Example:\n  instar cluster up ops@n1 n2 n3\n\n" +
				"Shows a plan, and then does what is missing. Repeat the command to continue after an interruption. " +
				"To add a machine, list\nit with a voter. The first user is the default for the other machines; " +
				"it must be root, or have sudo.",
			Flags: append([]cli.Flag{
				&cli.StringFlag{
					Name:  "package",
					Usage: "the Debian or RPM `FILE` for machines without instar (default: fetch the version of this client)",
				},
				&cli.StringFlag{
					Name: "network", Usage: "the `CIDR` in which the nodes reach each other (default: the addresses that ssh uses)",
				},
				&cli.StringFlag{Name: "name", Usage: "the `NAME` of a new cluster (default: the configured one, or main)"},
				&cli.BoolFlag{
					Name:  "install-programs",
					Usage: "install rsync, restic, keepalived, nftables and btrfs-progs where they are missing, with apt-get or dnf",
				},
				&cli.StringFlag{Name: "witness", Usage: "the listed `MACHINE` that only votes, and runs no services or routes"},
				&cli.StringFlag{Name: "settings", Usage: "new machines get the settings and drivers of `DIR`; see configure"},
				driverFlag(),
			}, common...),
			Action: action(u, (*session).up),
		},
		{
			Name: "upgrade", Usage: "install a package on one node after the other, over ssh",
			ArgsUsage: "[PACKAGE] [[USER@]MACHINE…]",
			Description: "Example:\n  instar cluster upgrade\n  instar cluster upgrade instar.deb ops@n1 n2\n\n" +
				"Without a package, it fetches the version of this client for each machine, and checks its signature.\n" +
				"Upgrades the workers, the followers, and then the leader. Instances and traffic keep running. " +
				"It stops at the first failure;\nrepeat the command to continue. " +
				"Without machines, it uses those that instar cluster up has saved in the context.",
			Flags: common, Action: action(u, (*session).upgrade),
		},
		configureCommand(u),
	}
}

// session is one run of a command.
type session struct {
	*ui.UI
	c     *cli.Context
	shell *remote.Shell
	file  *packageFile // nil: none was given

	fetched   map[string]*packageFile // by destination, if none was given
	temporary []string                // their files

	binaries []binary // of drivers

	unfinished error // what has failed without stopping the command
}

func action(u *ui.UI, do func(*session, context.Context) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() == 0 && !c.Bool("undo") && c.Command.Name != "upgrade" {
			return ui.Usage("expected %s", c.Command.ArgsUsage).WithHint("`%s -h` has an example", c.Command.HelpName)
		}
		if c.Duration("timeout") <= 0 {
			return ui.Usage("-timeout must be more than 0")
		}
		shell, err := remote.Open()
		if err != nil {
			return err
		}
		defer shell.Close()
		shell.AskPassword = passwordSource(c.Context, u)

		s := &session{UI: u, c: c, shell: shell, fetched: map[string]*packageFile{}}
		defer s.removeFetched()
		if err := do(s, c.Context); err != nil {
			return err
		}
		return s.unfinished
	}
}

// await repeats a check until it passes. After the timeout, it returns the last error. Any error may pass, because
// instard restarts.
func (s *session) await(ctx context.Context, what string, check func(context.Context) error) error {
	defer s.Waiting(what)()
	limited, cancel := context.WithTimeout(ctx, s.c.Duration("timeout"))
	defer cancel()
	last := errors.New("no answer")
	for failures := 1; limited.Err() == nil; failures++ {
		err := check(limited)
		if err == nil {
			return nil
		}
		if limited.Err() == nil {
			last = err
		}
		_ = retry.Pause(limited, retry.Delay(200*time.Millisecond, 2*time.Second, failures)) // the loop ends with it
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return ui.Failed("waited %s for %s: %v", s.c.Duration("timeout"), what, last)
}

// withHint gives an error the hint how to continue.
func withHint(err error, hint string) error {
	if errors.Is(err, context.Canceled) {
		return ui.Failed("interrupted").WithHint("the same command continues")
	}
	return ui.Failed("%v", err).WithHint("%s", hint)
}

const nothingChanged = "nothing was changed"
