package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/cmd/internal/cmdline"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/feature/backup/drill"
)

// run executes a command line, unless a shell asks for its completion.
func run(ctx context.Context, args []string) error {
	app := newApp()
	if candidates, asked := cmdline.Complete(app, args, nil); asked {
		_, err := fmt.Print(candidates)
		return err
	}
	return app.RunContext(ctx, args)
}

func newApp() *cli.App {
	app := &cli.App{
		Name:  "instard",
		Usage: "the daemon of instar: it runs services on this machine",
		UsageText: "instard -dev -data-dir DIR\n" +
			"instard -config /etc/instar/instard.hcl\n" +
			"instard COMMAND",
		Description: "Instances and drivers keep running when instard stops or crashes. The next start with the same data\n" +
			"directory continues with them. To stop them, use `instard teardown`.",
		Version: version, HideVersion: true, HideHelpCommand: true, DisableSliceFlagSeparator: true,
		Flags: daemonFlags(),
		Action: func(c *cli.Context) error {
			recoverTrial(c.String("config"))
			return runDaemon(c)
		},
		Commands: []*cli.Command{
			{
				Name: "validate", Usage: "check a configuration",
				UsageText: "instard validate -config /etc/instar/instard.hcl",
				Flags:     []cli.Flag{configFlag(), pluginDirFlag()},
				Action:    validate,
			},
			{
				Name: "teardown", Usage: "stop all instances, routes and drivers of a data directory",
				UsageText: "instard teardown -data-dir DIR -yes",
				Description: "Stop instard first. The state of the cluster in the directory is not changed: a later " +
					"start with the same\n" +
					"directory creates all instances again.",
				Flags: []cli.Flag{
					configFlag(), dataDirFlag(), &cli.BoolFlag{Name: "yes", Usage: "do not ask"},
					&cli.BoolFlag{
						Name: "shared",
						Usage: "on a member of a cluster: also stop the instances and routes of targets that all " +
							"nodes share, such as a cloud account",
					},
				},
				Action: tearDown,
			},
			tryCommand(), releaseCommand(),
			{
				Name: "lock", Usage: "accept driver binaries that did not come with instard, by their current SHA-256",
				UsageText: "instard lock -data-dir DIR /usr/local/lib/instar/instar-compute-example",
				ArgsUsage: "BINARY...",
				Flags:     []cli.Flag{configFlag(), dataDirFlag()},
				Action:    lock,
			},
			checkCommand(), shutdownCommand(), restoreCommand(), repairCommand(), drillCommand(), clusterCommand(),
			completionCommand(),
			{Name: superviseCommand, Hidden: true, Action: supervise},
			{Name: drill.InsideCommand, Hidden: true, Action: drillInside},
			{
				Name: "version", Usage: "print the version",
				Action: func(c *cli.Context) error {
					_, err := fmt.Fprintln(c.App.Writer, "instard", version)
					return err
				},
			},
		},
		ExitErrHandler: func(*cli.Context, error) {}, // main prints
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			if name, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: "); unknown {
				err = fmt.Errorf("unknown flag %s", name)
			}
			return usageError{err}
		},
	}
	cmdline.AcceptYes(app.Commands)
	checkArguments(app.Commands)
	return app
}

func completionCommand() *cli.Command {
	return &cli.Command{
		Name: "completion", Usage: "print a completion script", ArgsUsage: "bash|zsh|fish",
		UsageText: "instard completion bash > /etc/bash_completion.d/instard",
		Action: func(c *cli.Context) error {
			script, ok := cmdline.Script("instard", c.Args().First())
			if !ok || c.NArg() > 1 {
				return usagef("expected one shell: bash, zsh or fish")
			}
			_, err := fmt.Fprint(c.App.Writer, script)
			return err
		},
	}
}

func configFlag() cli.Flag {
	return &cli.StringFlag{Name: "config", Usage: "configuration `FILE`, or a directory of *.hcl files"}
}

func dataDirFlag() cli.Flag {
	return &cli.StringFlag{Name: "data-dir", Usage: "the `DIR` with all data of the node"}
}

func pluginDirFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: "plugin-dir", KeepSpace: true,
		Usage: "search `DIR` for drivers, before the directory of instard (may be repeated)",
	}
}

func daemonFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{
			Name: "dev", Usage: "run without a configuration: one target of each bundled driver, and new drivers are accepted",
		},
		configFlag(), dataDirFlag(), pluginDirFlag(),
		&cli.StringFlag{
			Name: "api",
			Usage: "also serve the API on `HOST:PORT`; without a cluster only on a loopback address. Clients need a " +
				"token, except with -dev",
		},
		&cli.StringFlag{Name: "socket", Usage: "serve the API on the unix socket `PATH` (default: DIR/instar.sock)"},
		&cli.StringFlag{
			Name:  "metrics",
			Usage: "serve metrics for Prometheus on `HOST:PORT`, without authentication, for example 127.0.0.1:9290",
		},
		&cli.StringFlag{Name: "node", Usage: "the `NAME` of this node (default: the host name)"},
		&cli.StringFlag{Name: "cluster", Usage: "the `NAME` of a new cluster (default: dev)"},
		&cli.StringFlag{Name: "log-level", Usage: "trace, debug, info, warn or error", Value: "info"},
		&cli.BoolFlag{Name: "log-json", Usage: "write the log as JSON"},
	}
}

// usageError is an error of the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// exitCode prints an error and returns the exit code of the process.
func exitCode(err error) int {
	if err == nil {
		return 0
	}
	var usage usageError
	var diagnostics *nodeconfig.Error
	switch {
	case errors.As(err, &diagnostics):
		width, _, _ := term.GetSize(int(os.Stderr.Fd())) // 0 if it is not a terminal
		_ = diagnostics.Print(os.Stderr, term.IsTerminal(int(os.Stderr.Fd())) && os.Getenv("NO_COLOR") == "", width)
		return 1
	case errors.As(err, &usage):
		fmt.Fprintf(os.Stderr, "instard: %v\n  more: instard -h\n", err)
		return 2
	}
	fmt.Fprintf(os.Stderr, "instard: %v\n", err)
	if e, ok := core.AsError(err); ok && e.Hint != "" {
		fmt.Fprintf(os.Stderr, "  %s\n", e.Hint)
	}
	return 1
}
