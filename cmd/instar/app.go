package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/cmdline"
	"github.com/instarhq/instar/core/api/client"
)

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	u := ui.New(in, out, errOut)
	app := newApp(u)
	names := func(l *cmdline.Line, what string) []string { return completeNames(ctx, app, l, what) }
	if candidates, asked := cmdline.Complete(app, args, names); asked {
		fmt.Fprint(out, candidates)
		return ui.ExitDone
	}
	args = expandShortcut(app, args)
	line := cmdline.Parse(app, args[1:])
	u.Begin(&line)
	err := checkLine(&line)
	if err == nil {
		err = app.RunContext(ctx, spellID(&line, flagsFirst(app, args)))
	}
	err = u.Finish(err)
	code := u.ReportError(err)
	if code == ui.ExitUsage && !errors.Is(err, ui.ErrChanges) && isPlan(&line) {
		return ui.ExitFailed
	}
	return code
}

// checkLine refuses mistakes that a command would notice only after its change, or not at all.
func checkLine(l *cmdline.Line) error {
	if l.Pending != nil { // flagsFirst would make an argument its value
		return ui.Usage("the flag -%s needs a value", l.Pending.Names()[0]).WithHint(flagsHint)
	}
	formats := ui.FormatsOf(l)
	if format, isSet := l.Values["o"]; isSet && formats != nil && !slices.Contains(formats, format) {
		return ui.Usage("unknown output format %q", format).WithHint("-o table, -o json or -o yaml")
	}
	return nil
}

// isPlan reports whether the exit code 2 means "has changes" to the caller. A mistake before the name of the command,
// such as the value of an unknown flag, leaves that name among the arguments.
func isPlan(l *cmdline.Line) bool {
	name := l.Name()
	return name == "plan" || name == "source plan" || (name == "" || name == "source") && slices.Contains(l.Args, "plan")
}

func newApp(u *ui.UI) *cli.App {
	app := &cli.App{
		Name:  "instar",
		Usage: "replace infrastructure instead of changing it",
		Description: "instar is the client of instard: it declares services, follows rollouts, rolls back, and reads " +
			"the audit log.\n" +
			"Start with: instar status",
		Version: version, HideVersion: true, CustomAppHelpTemplate: topHelp(),
		Reader: u.In, Writer: &u.Result, ErrWriter: u.Err,
		Suggest:                   true,
		DisableSliceFlagSeparator: true, // values keep their commas and spaces: see verbatim
		Flags:                     globalFlags(),
		Commands:                  commands(u),
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return unknownCommand(c)
			}
			return cli.ShowAppHelp(c)
		},
		OnUsageError:   badUsage,
		ExitErrHandler: func(*cli.Context, error) {}, // run prints errors
	}
	addAliases(app.Commands)
	inherit(app.Commands)
	cmdline.AcceptYes(app.Commands)
	return app
}

// globalFlags are valid for every command, before or after its name.
func globalFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{
			Name: "address",
			Usage: "the `ADDRESS` of instard: unix:///PATH or https://HOST:PORT (default: $INSTAR_ADDR, else the " +
				"current context, else a local instard)",
		},
		&cli.StringFlag{Name: "context", Usage: "use the context `NAME`, which instar login has saved"},
		&cli.StringFlag{
			Name: "o", Aliases: []string{"output"}, Usage: "the output `FORMAT`: table, json or yaml", Value: "table",
		},
	}
}

// inherit gives the global flags, error handling and an example to every command.
func inherit(commands []*cli.Command) {
	for _, c := range commands {
		c.OnUsageError = badUsage
		c.HideHelpCommand = true
		inherit(c.Subcommands)
		if len(c.Subcommands) > 0 && c.Action == nil {
			c.Action = func(ctx *cli.Context) error {
				if ctx.Args().Present() {
					return unknownCommand(ctx)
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
				// Not ui.Usage: scripts may rely on the exit code 1.
				return ui.Failed("the flag -%s is missing", name).WithHint("%s -h shows an example", ctx.Command.HelpName)
			}
		}
		return action(ctx)
	}
}

const flagsHint = "-h shows the flags, and an example"

func badUsage(c *cli.Context, err error, _ bool) error {
	message := strings.TrimSuffix(strings.TrimPrefix(err.Error(), "flag "), ": parse error")
	if name, unknown := strings.CutPrefix(message, "provided but not defined: "); unknown {
		return ui.Usage("unknown flag %s", name).WithHint("%s", flagHint(c.Command, strings.TrimLeft(name, "-")))
	}
	return ui.Usage("%s", message).WithHint(flagsHint)
}

func versionCommand(u *ui.UI) *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "show the versions of the client and the daemon",
		Description: "Example:\n  instar version -o json",
		Action: func(c *cli.Context) error {
			out := map[string]string{"client": version}
			api, err := connect.Client(c)
			if err != nil {
				return err
			}
			if h, err := api.Health(c.Context); err == nil {
				out["daemon"], out["address"] = h.Version, api.Address()
			}
			return u.Show(c, out, func() error {
				u.Say("instar  %s\n", version)
				if out["daemon"] != "" {
					u.Say("instard %s at %s\n", out["daemon"], out["address"])
					return nil
				}
				u.Say("instard does not answer at %s\n", client.Discover(ui.GlobalFlag(c, "address")))
				return nil
			})
		},
	}
}
