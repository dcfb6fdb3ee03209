package main

import (
	"slices"

	"github.com/urfave/cli/v2"
)

// checkArguments keeps commands from ignoring words. The library takes everything after the first argument for
// arguments, also flags. So `instard teardown -yes shop` would stop all services, even with -h at its end.
func checkArguments(commands []*cli.Command) {
	for _, command := range commands {
		checkArguments(command.Subcommands)
		action := command.Action
		if action == nil || command.Hidden {
			continue
		}

		command.Action = func(c *cli.Context) error {
			if slices.ContainsFunc(c.Args().Slice(), isHelpFlag) {
				return cli.ShowCommandHelp(c.Lineage()[1], command.Name)
			}
			if c.Args().Present() && command.ArgsUsage == "" {
				return usagef("%s takes no arguments, but got %q; nothing was done", command.Name, c.Args().First())
			}
			return action(c)
		}
	}
}

func isHelpFlag(word string) bool { return slices.Contains([]string{"-h", "-help", "--help"}, word) }
