package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/daemon"
)

func repairCommand() *cli.Command {
	return &cli.Command{
		Name: "repair", Usage: "repair a store that is too damaged to start, from a snapshot file",
		UsageText: "instard repair -data-dir DIR FILE", ArgsUsage: "FILE",
		Description: "Takes only the damaged records from the file, so nothing newer is lost.\n" +
			"If instard runs, use `instar snapshot repair` instead.",
		Flags:  []cli.Flag{configFlag(), dataDirFlag()},
		Action: repairStore,
	}
}

func repairStore(c *cli.Context) error {
	dir, err := dataDirOf(c)
	if err != nil {
		return err
	}
	if c.Args().Len() != 1 {
		return usagef("expected one snapshot: a file, or its URL in a bucket")
	}

	result, err := daemon.RepairStore(c.Context, dir, c.Args().First())
	switch {
	case err != nil:
		return err
	case result.Left.Severe:
		return core.Errorf(core.CodeCorrupt, "the store is still damaged: %s", result.Left.Text).
			WithHint("try another snapshot file. If none has these records, start instard: it names the way that loses least")
	case result.Left.Text != "":
		return core.Errorf(core.CodeCorrupt, "instard can start, but %s", result.Left.Text).
			WithHint("start it, and then run: instar snapshot repair")
	}
	_, err = fmt.Fprintf(c.App.Writer, "the store of node %s has no damage now\n", result.Node)
	return err
}
