package cmdline

import "github.com/urfave/cli/v2"

// AcceptYes gives the flag -yes to all commands that lack it, so that a script need not know which commands ask. Their
// help omits it.
func AcceptYes(commands []*cli.Command) {
	for _, c := range commands {
		AcceptYes(c.Subcommands)
		if findFlag(c.Flags, "yes") != nil {
			continue
		}
		yes := &cli.BoolFlag{Name: "yes", Hidden: true}
		if findFlag(c.Flags, "y") == nil {
			yes.Aliases = []string{"y"}
		}
		c.Flags = append(c.Flags[:len(c.Flags):len(c.Flags)], yes) // commands may share their flags
	}
}
