package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/cluster/setup/settings"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

func configureCommand(u *ui.UI) *cli.Command {
	return &cli.Command{
		Name: "configure", Usage: "change the settings and drivers of one node after the other, over ssh",
		ArgsUsage: "DIR [[USER@]MACHINE…]",
		Description: "Example:\n  instar cluster configure -pull nodes\n" +
			"  instar cluster configure nodes -driver instar-traffic-acme -reason \"new load balancer\"\n\n" +
			"DIR has all.hcl, voters.hcl and NODE.hcl; later files override attributes. The command shows a plan, and " +
			"validates it on\nall machines. If a node then fails, all return to their old settings. Instances and traffic " +
			"keep running.\nWithout machines, it uses those that instar cluster up has saved in the context.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "pull", Usage: "write what was edited on the machines into DIR, without credentials"},
			&cli.BoolFlag{Name: "plan", Usage: "only show and validate what would be done"},
			driverFlag(),
			&cli.BoolFlag{Name: "undo", Usage: "take the last change of the machines back; needs no DIR"},
			&cli.BoolFlag{
				Name: "overwrite", Usage: "also replace what was edited on a machine; with -pull: the machine wins a conflict",
			},
			&cli.BoolFlag{Name: "force", Usage: "also make a change after which a service could not start again"},
			&cli.DurationFlag{Name: "hold", Value: time.Minute, Usage: "how long a node must work before its change is kept"},
			&cli.DurationFlag{
				Name: "timeout", Value: 3 * time.Minute, Usage: "after this time, a machine undoes a change that was not kept",
			},
			ui.ReasonFlag(), ui.YesFlag(),
		},
		Action: action(u, (*session).configure),
	}
}

// configurer is one run of configure.
type configurer struct {
	*session
	dir      *settings.Directory // nil: -undo
	isNewDir bool                // it had no settings when the command began
	listed   []string            // the machines of the command line
	nodes    []*nodeChange
	status   *core.ClusterStatus // nil: a standalone node
	mask     settings.Mask
	run      string // see trial.Change
}

// configureResult is the output for programs.
type configureResult struct {
	Nodes []nodeResult `json:"nodes"`           // that change
	Files []string     `json:"files,omitempty"` // that are written in the directory
}

type nodeResult struct {
	Node    string      `json:"node"`
	SSH     string      `json:"ssh"`
	Changes []core.Diff `json:"changes"`
}

func (s *session) configure(ctx context.Context) error {
	r := &configurer{session: s}
	if err := r.readArguments(); err != nil {
		return err
	}
	if err := r.findNodes(ctx); err != nil {
		return err
	}
	if s.c.Bool("pull") {
		return r.pull()
	}

	pending, err := r.plan(ctx)
	if err != nil {
		return withHint(err, nothingChanged)
	}
	result := r.printPlan(pending)

	defer r.removeUnusedBinaries(ctx, pending)
	if err := r.validateAll(ctx, pending); err != nil {
		return withHint(err, nothingChanged)
	}
	if s.c.Bool("plan") {
		return s.Show(s.c, result, func() error { return nil })
	}

	if len(pending) > 0 {
		if err := s.Confirm(s.c, "Restart instard with these settings, on one node after the other?"); err != nil {
			return err
		}
		if err := r.changeAll(ctx, pending); err != nil {
			return err
		}
	}
	if r.dir == nil {
		return s.Done(s.c, result, "the change is undone on %s. Revert it in your directory, too", nodeNames(pending))
	}

	if err := r.dir.Save(); err != nil {
		return fmt.Errorf("the nodes are changed, but the directory lacks the digests of the drivers: %w", err)
	}
	return s.Done(s.c, result, "the settings of %s are in use on %s", r.dir.Path, nodeNames(r.nodes))
}

func (r *configurer) readArguments() (err error) {
	c := r.c
	modes := slices.DeleteFunc([]string{"pull", "undo", "driver"}, func(name string) bool { return !c.IsSet(name) })
	if len(modes) > 1 {
		return ui.Usage("-%s cannot be combined with -%s", modes[0], modes[1])
	}
	if c.Duration("hold") < 0 || c.Duration("hold") >= c.Duration("timeout") {
		return ui.Usage("-hold %s must be between 0 and -timeout %s", c.Duration("hold"), c.Duration("timeout"))
	}

	r.listed = c.Args().Tail()
	if c.Bool("undo") {
		if !settings.IsDirectory(c.Args().First()) {
			r.listed = c.Args().Slice()
		}
		return nil
	}

	return r.openDirectory(c.Args().First(), c.Bool("pull"))
}

// openDirectory reads a directory, and pins the binaries of -driver in it.
func (r *configurer) openDirectory(path string, mayBeEmpty bool) error {
	dir, err := settings.Open(path)
	if err != nil {
		return withHint(err, nothingChanged)
	}

	r.dir, r.isNewDir = dir, dir.IsEmpty()
	if r.isNewDir && !mayBeEmpty {
		return refuseEmpty(path, strings.Join(r.c.Args().Slice(), " "))
	}
	return r.readBinaries(dir)
}

func refuseEmpty(path, arguments string) error {
	return ui.Usage("%s has no settings", path).
		WithHint("this writes those of the machines there: instar cluster configure -pull %s", arguments)
}

func (r *configurer) printPlan(pending []*nodeChange) configureResult {
	result := configureResult{Nodes: []nodeResult{}}
	for i, n := range pending {
		diffs := r.mask.Show(n.changes)
		result.Nodes = append(result.Nodes, nodeResult{Node: n.Name, SSH: n.destination, Changes: diffs})

		r.Say("%s   ssh %s\n", r.Style.Bold(n.Name), n.destination)
		if n.restartReason != "" {
			r.Say("  ~ restart instard: %s\n", n.restartReason)
		}
		if n.isPublic && r.mask.AddsCredential(n.changes) {
			r.Say("  ~ other users lose their access to %s, because it gets a credential\n", configFile)
		}
		if i > 0 && len(diffs) > 1 && slices.Equal(diffs, result.Nodes[i-1].Changes) {
			r.Say("  ~ the same as %s\n", pending[i-1].Name)
			continue
		}
		r.printDiffs(diffs)
	}

	if len(pending) == 0 {
		r.Say("no node changes\n")
	} else if r.status != nil && r.status.Tolerates == 0 {
		r.Say("the cluster has no leader while a voter restarts. Instances and traffic keep running\n")
	}
	r.printUnlisted()

	if r.dir != nil {
		result.Files, _ = r.dir.Unsaved()
	}
	if len(result.Files) > 0 {
		r.Say("afterwards, the digests of the drivers are written to %s\n", english.And(result.Files))
	}
	return result
}

// printDiffs shortens no value, because the last element of a list can give root on the machine.
func (r *configurer) printDiffs(diffs []core.Diff) {
	for _, d := range diffs {
		mark, value := r.Style.Warn("~"), d.Old+" → "+d.New
		switch {
		case d.Old == "":
			mark, value = r.Style.Good("+"), d.New
		case d.New == "":
			mark, value = r.Style.Bad("-"), d.Old
		}
		r.Say("  %s %s  %s\n", mark, table.Clean(d.Path), table.Clean(value))
	}
}

func (r *configurer) printUnlisted() {
	if others := r.unlisted(); len(others) > 0 {
		r.Say("not listed, and so left out: %s\n", english.And(others))
	}
	r.printPools(r.status, "other settings")
}

// commandLine returns this command with a flag, for a hint.
func (r *configurer) commandLine(flag string, machines ...string) string {
	words := strings.Fields("instar cluster configure " + flag)
	if r.dir != nil {
		words = append(words, r.dir.Path)
	}
	return strings.Join(append(words, machines...), " ")
}

func nodeNames(nodes []*nodeChange) string {
	return english.And(slices.Sorted(slices.Values(namesOf(machinesOf(nodes)))))
}
