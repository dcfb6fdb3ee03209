package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/table"
	"github.com/instarhq/instar/cmd/internal/cmdline"
)

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	u := newUI(in, out, errOut)
	app := newApp(u)
	names := func(l *cmdline.Line, what string) []string { return completeNames(ctx, l, what) }
	if candidates, asked := cmdline.Complete(app, args, names); asked {
		say(out, "%s", candidates)
		return exitDone
	}
	line := cmdline.Parse(app, args[1:])
	u.begin(&line)
	err := checkLine(&line)
	if err == nil {
		err = app.RunContext(ctx, flagsFirst(app, args))
	}
	err = u.finish(err)
	code := report(u.err, err, table.Style{Color: isTerminal(errOut) && wantsColor(), Guarded: true})
	if code == exitUsage && !errors.Is(err, errChanges) && isPlan(&line) {
		return exitFailed
	}
	return code
}

// checkLine refuses mistakes that a command would notice only after its change, or not at all.
func checkLine(l *cmdline.Line) error {
	if l.Pending != nil { // flagsFirst would make an argument its value
		return usage("the flag -%s needs a value", l.Pending.Names()[0]).withHint("-h shows the flags, and an example")
	}
	formats := formatsOf(l)
	if format, isSet := l.Values["o"]; isSet && formats != nil && !slices.Contains(formats, format) {
		return usage("unknown output format %q", format).withHint("-o table, -o json or -o yaml")
	}
	return nil
}

// isPlan reports whether the exit code 2 means "has changes" to the caller. A mistake before the name of the command, such as the value
// of an unknown flag, leaves that name among the arguments.
func isPlan(l *cmdline.Line) bool {
	name := l.Name()
	return name == "plan" || name == "source plan" || (name == "" || name == "source") && slices.Contains(l.Args, "plan")
}

func newApp(u *ui) *cli.App {
	app := &cli.App{
		Name:  "instar",
		Usage: "replace infrastructure instead of changing it",
		Description: "instar is the client of instard: it declares services, follows rollouts, rolls back, and reads the audit log.\n" +
			"Start with: instar status",
		Version: version, HideVersion: true,
		Reader: u.in, Writer: &u.result, ErrWriter: u.err,
		Suggest:                   true,
		DisableSliceFlagSeparator: true, // values keep their commas and spaces: see verbatim
		Flags:                     globalFlags(),
		Commands: []*cli.Command{
			u.initCommand(), u.applyCommand(), u.planCommand(), u.validateCommand(), u.statusCommand(), u.topCommand(), u.rollbackCommand(), u.logsCommand(),
			u.serviceCommand(), u.taskCommand(), u.runCommand(), u.scaleCommand(), u.revisionCommand(), u.rolloutCommand(), u.instanceCommand(), u.routeCommand(), u.volumeCommand(), u.certificateCommand(), u.environmentCommand(), u.sourceCommand(),
			u.policyCommand(), u.sbomCommand(), u.advisoriesCommand(), u.vulnerabilitiesCommand(), u.patchCommand(), u.driftCommand(), u.nodeCommand(), u.clusterCommand(), u.driverCommand(), u.auditCommand(), u.reportCommand(), u.snapshotCommand(), u.recoveryCommand(), u.checkpointCommand(),
			u.consoleCommand(), u.loginCommand(), u.contextCommand(), u.whoamiCommand(), u.tokenCommand(), u.secretCommand(), u.eventsCommand(), u.metricsCommand(), u.debugCommand(), u.completionCommand(), u.versionCommand(),
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usage("unknown command %q", c.Args().First()).withHint("instar -h lists them")
			}
			return cli.ShowAppHelp(c)
		},
		OnUsageError:   badUsage,
		ExitErrHandler: func(*cli.Context, error) {}, // run prints errors
	}
	inherit(app.Commands)
	cmdline.AcceptYes(app.Commands)
	return app
}

// globalFlags are valid for every command, before or after its name.
func globalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "address", Usage: "the `ADDRESS` of instard: unix:///PATH or https://HOST:PORT (default: $INSTAR_ADDR, else the current context, else a local instard)"},
		&cli.StringFlag{Name: "context", Usage: "use the context `NAME`, which instar login has saved"},
		&cli.StringFlag{Name: "o", Aliases: []string{"output"}, Usage: "the output `FORMAT`: table, json or yaml", Value: "table"},
	}
}

func reasonFlag() cli.Flag {
	return &cli.StringFlag{Name: "reason", Usage: "why; kept in the audit log"}
}

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation"}
}

// inherit gives the global flags, error handling and an example to every command.
func inherit(commands []*cli.Command) {
	for _, c := range commands {
		c.OnUsageError = badUsage
		c.HideHelpCommand = true
		inherit(c.Subcommands)
		if len(c.Subcommands) > 0 && c.Action == nil {
			group := c
			c.Action = func(ctx *cli.Context) error {
				if ctx.Args().Present() {
					return usage("%s has no command %q", group.Name, ctx.Args().First()).withHint("instar %s -h lists them", group.Name)
				}
				return cli.ShowSubcommandHelp(ctx)
			}
			continue
		}
		checkRequired(c)
		c.Flags = append(c.Flags, globalFlags()...)
		verbatim(c.Flags)
	}
}

// checkRequired reports missing flags like other errors of the command line. The library would print the whole help.
func checkRequired(c *cli.Command) {
	var required []string
	for i, f := range c.Flags {
		switch f := f.(type) {
		case *cli.StringFlag:
			if optional := *f; f.Required {
				optional.Required = false
				c.Flags[i], required = &optional, append(required, f.Name)
			}
		case *cli.DurationFlag:
			if optional := *f; f.Required {
				optional.Required = false
				c.Flags[i], required = &optional, append(required, f.Name)
			}
		}
	}
	action := c.Action
	c.Action = func(ctx *cli.Context) error {
		for _, name := range required {
			if !ctx.IsSet(name) {
				missing := usage("the flag -%s is missing", name).withHint("%s -h shows an example", ctx.Command.HelpName)
				missing.code = exitFailed // scripts may rely on it
				return missing
			}
		}
		return action(ctx)
	}
}

func badUsage(_ *cli.Context, err error, _ bool) error {
	message := strings.TrimSuffix(strings.TrimPrefix(err.Error(), "flag "), ": parse error")
	if name, unknown := strings.CutPrefix(message, "provided but not defined: "); unknown {
		message = "unknown flag " + name
	}
	return usage("%s", message).withHint("-h shows the flags, and an example")
}

// flag reads a string flag wherever it was given on the command line.
func flag(c *cli.Context, name string) string {
	for _, level := range c.Lineage() {
		if level.Command != nil && level.IsSet(name) {
			return level.String(name)
		}
	}
	return c.String(name)
}

// one returns the single positional argument.
func one(c *cli.Context, what string) (string, error) {
	if c.NArg() != 1 {
		return "", usage("expected one argument (%s), got %d", what, c.NArg()).withHint("%s -h shows an example", c.Command.HelpName)
	}
	return c.Args().First(), nil
}

// none refuses positional arguments.
func none(c *cli.Context) error {
	if c.Args().Present() {
		return usage("unexpected argument %q", c.Args().First())
	}
	return nil
}
