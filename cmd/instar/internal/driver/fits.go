package driver

import (
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// driverFitsCommand is what instar cluster configure runs on a machine before it pins a binary there.
func driverFitsCommand() *cli.Command {
	return &cli.Command{
		Name: "fits", Hidden: true, Usage: "check that a binary accepts the services", ArgsUsage: "PATH",
		Description: "Example:\n  instar driver fits ./instar-compute-example", Flags: machineFlags(),
		Action: func(c *cli.Context) error {
			path, err := ui.OneArgument(c, "binary")
			if err != nil {
				return err
			}
			m, err := localNode(c)
			if err != nil {
				return err
			}

			workloads, err := readWorkloads(c.Context, m)
			if err != nil {
				return err
			}
			return m.CheckWorkloads(c.Context, path, workloads)
		},
	}
}
