package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/daemon"
	"github.com/instarhq/instar/core/daemon/nodeconfig"
	"github.com/instarhq/instar/core/feature/patching/machine"
	"github.com/instarhq/instar/core/node/teardown"
	"github.com/instarhq/instar/sdk/kit/english"
)

func validate(c *cli.Context) error {
	if c.String("config") == "" {
		return usagef("the flag -config FILE is missing")
	}
	file, err := nodeconfig.Load(c.String("config"))
	if err != nil {
		return err
	}
	if _, err := newLogger(file.LogLevel, false, os.Stderr); err != nil {
		return err
	}
	err = daemon.Validate(c.Context, daemon.Config{
		DataDir: file.DataDir, Node: file.Node, Cluster: file.Cluster, Labels: file.Labels, Volumes: file.Volumes,
		Version:    version,
		PluginDirs: append(c.StringSlice("plugin-dir"), file.PluginDirs...), Socket: file.Socket, Listen: file.Listen,
		Metrics: file.Metrics,
		Targets: targets(file), Pins: file.Pins, Membership: membership(file), Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s is valid: %s\n", c.String("config"), english.Count(len(file.Targets), "target"))
	return err
}

// dataDirOf is the data directory that a command is about.
func dataDirOf(c *cli.Context) (string, error) {
	if dir := c.String("data-dir"); dir != "" {
		return dir, nil
	}
	if c.String("config") == "" {
		return "", usagef("the data directory is unknown: give -data-dir DIR or -config FILE")
	}
	file, err := nodeconfig.Load(c.String("config"))
	if err != nil {
		return "", err
	}
	return file.DataDir, nil
}

// superviseCommand runs the maintenance command of the machine. Only the daemon starts it.
const superviseCommand = "supervise-maintenance"

func supervise(c *cli.Context) error {
	if c.NArg() != 1 {
		return usagef("only instard itself runs this command")
	}
	return machine.Supervise(context.WithoutCancel(c.Context), c.Args().First())
}

func tearDown(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	if !c.Bool("yes") {
		sure, err := confirm(fmt.Sprintf("Stop all instances, routes and drivers of %s? [y/N] ", dir))
		if err != nil || !sure {
			return err
		}
	}
	logger, err := newLogger("warn", false, os.Stderr)
	if err != nil {
		return err
	}
	if err := exportNodeOutbound(c, dir); err != nil {
		return err
	}
	end := teardown.Run
	if member, err := cluster.LoadRecord(dir); (member != nil || err != nil) && !c.Bool("shared") {
		end = teardown.RunLocal
	}
	torn, err := end(c.Context, dir, logger)
	if err != nil && torn == (teardown.Torn{}) {
		return err
	}
	fmt.Fprintf(c.App.Writer, "stopped %s, %s and %s of %s\n", english.Count(torn.Instances, "instance"),
		english.Count(torn.Routes, "route"), english.Count(torn.Targets, "driver"), dir)
	if torn.Shared > 0 && torn.Paused {
		fmt.Fprintln(c.App.Writer,
			"kept the instances and routes of shared targets: this cluster was restored, and its original may use them")
	} else if torn.Shared > 0 {
		fmt.Fprintln(c.App.Writer,
			"kept the instances and routes of targets that all nodes share; to stop them for the whole cluster, add -shared")
	}
	return err
}

// confirm asks at the terminal.
func confirm(question string) (bool, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return false, usagef("this command needs a confirmation, but the input is not a terminal: add -yes")
	}
	fmt.Fprint(os.Stderr, question)
	answer, err := bufio.NewReader(os.Stdin).ReadString('\n')
	if err != nil {
		return false, fmt.Errorf("read the answer: %w", err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

func lock(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	if !c.Args().Present() {
		return usagef("expected the driver binaries to accept")
	}
	for _, binary := range c.Args().Slice() {
		digest, err := daemon.LockDriver(dir, binary)
		if err != nil {
			return err
		}
		fmt.Fprintf(c.App.Writer, "%s %s\n", digest, binary)
	}
	return nil
}
