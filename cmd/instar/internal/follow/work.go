package follow

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core"
)

// Progress returns what is left of some work, for people; empty: it is done.
type Progress func(context.Context) (left string, err error)

// All returns the progress of several pieces of work: what is left of the first one that is not done.
func All(pieces ...Progress) Progress {
	return func(ctx context.Context) (string, error) {
		for _, piece := range pieces {
			if left, err := piece(ctx); err != nil || left != "" {
				return left, err
			}
		}
		return "", nil
	}
}

// Work goes on after the daemon has accepted a command. Without -wait the command says that it has only begun. With
// -wait it returns when Left is empty, and then the next step of an operator must work at once (I13).
type Work struct {
	Begun string // "service shop is being deleted"
	Shows string // the command that shows the progress
	Left  Progress
	Done  string // "service shop is deleted"
}

// Follow prints the answer of the daemon, and waits for the work if the command has -wait.
func (w Work) Follow(u *ui.UI, c *cli.Context, answer any) error {
	if err := u.Done(c, answer, "%s", w.Begun); err != nil {
		return err
	}
	return w.Finish(u, c)
}

// FollowApplied is Follow for a change of services. One that has changed nothing may still be in progress.
func (w Work) FollowApplied(u *ui.UI, c *cli.Context, a core.Applied) error {
	if err := u.Show(c, a, func() error {
		if a.Receipt.Seq == 0 {
			sayUnchanged(u, &a)
		} else {
			u.SayDone("%s (record %d)\n", w.Begun, a.Receipt.Seq)
		}
		sayVerdicts(u, &a)
		return nil
	}); err != nil {
		return err
	}
	if a.Receipt.Seq == 0 {
		if left, err := w.Left(c.Context); err == nil && left == "" {
			return nil
		}
	}
	return w.Finish(u, c)
}

// Finish is Follow for a command that has printed the answer itself.
func (w Work) Finish(u *ui.UI, c *cli.Context) error {
	if !c.Bool("wait") {
		if !ui.ForPrograms(c) {
			u.Tell("%s this has only begun: `%s` shows the progress, and -wait waits for the end\n", u.Style.Warn("!"), w.Shows)
		}
		return nil
	}
	if err := Until(u, c, w.Left); err != nil || ui.ForPrograms(c) {
		return err
	}
	u.SayDone("%s\n", w.Done)
	return nil
}
