package main

import (
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/internal/cmdline"
)

// verbAliases has the other names of a subcommand. An earlier entry wins if a group has two of the verbs.
var verbAliases = [][]string{
	{"list", "ls"},
	{"show", "get", "inspect"},
	{"inspect", "show"},
	{"remove", "rm", "delete"},
	{"delete", "rm", "remove"},
	{"revoke", "rm", "remove", "delete"},
	{"abort", "cancel"},
	{"cancel", "abort"},
}

// addAliases makes the same verbs, and the flags -wait and -detach, work in all commands.
func addAliases(commands []*cli.Command) {
	for _, c := range commands {
		addAliases(c.Subcommands)
		acceptWaitFlags(c)
		for _, names := range verbAliases {
			sub := c.Command(names[0])
			for _, alias := range names[1:] {
				if sub != nil && sub.Name == names[0] && c.Command(alias) == nil {
					sub.Aliases = append(sub.Aliases, alias)
				}
			}
		}
	}
}

// acceptWaitFlags lets a command accept the flag that names what it does anyway. One that changes something and has no
// -wait is done when it returns (I13). One that has -wait returns at once without it.
func acceptWaitFlags(c *cli.Command) {
	var name string
	switch {
	case hasFlag(c, "wait") && !hasFlag(c, "detach"):
		name = "detach"
	case !hasFlag(c, "wait") && (hasFlag(c, "detach") || hasFlag(c, "timeout") || hasFlag(c, "reason")):
		name = "wait"
	default:
		return
	}
	c.Flags = append(slices.Clip(c.Flags), &cli.BoolFlag{Name: name, Hidden: true, Action: checkWaitFlags})
}

func checkWaitFlags(c *cli.Context, isOn bool) error {
	switch {
	case !isOn:
		return ui.Usage("write -wait or -detach without a value")
	case c.Bool("wait") && c.Bool("detach"):
		return ui.Usage("-wait does not work with -detach")
	}
	return nil
}

func hasFlag(c *cli.Command, name string) bool {
	return slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return slices.Contains(f.Names(), name) })
}

// expandShortcut replaces `--version` and `scale SERVICE COUNT` by the commands that they mean.
func expandShortcut(app *cli.App, args []string) []string {
	for i := 1; i < len(args); i += words(app.Flags, args[i:]) {
		switch {
		case slices.Contains([]string{"--version", "-version", "-v"}, args[i]):
			return slices.Concat(args[:i], []string{"version"}, args[i+1:])
		case args[i] == "scale" && cmdline.Parse(app, args[1:]).Command.Name == "scale":
			long := slices.Concat(args[:i], []string{"service"}, args[i:])
			if given := cmdline.Parse(app, long[1:]).Args; len(given) == 2 && isNumber(given[1]) {
				return long
			}
			return args
		case !isFlag(args[i]):
			return args
		}
	}
	return args
}

func isNumber(word string) bool {
	_, err := strconv.Atoi(word)
	return err == nil
}

// spellID lets each command take an id both as "shop/3" and as "shop 3". It gets args from flagsFirst.
func spellID(l *cmdline.Line, args []string) []string {
	before := args[:max(len(args)-len(l.Args), 0)]
	hasArguments := len(l.Args) > 0 && slices.Equal(args[len(before):], l.Args) // with -h, they are dropped
	if !hasArguments || l.Literal {
		return args
	}

	switch strings.NewReplacer("[", "", "]", "").Replace(l.Command.ArgsUsage) {
	case "SERVICE NUMBER", "SERVICE TASK", "SERVICE TASK RUN":
		if parts := strings.Split(l.Args[0], "/"); !slices.Contains(parts, "") {
			return slices.Concat(before, parts, l.Args[1:])
		}
	case "SERVICE/NUMBER", "SERVICE/VOLUME":
		// In a group, the first word is more likely a wrong command.
		id := strings.Join(l.Args, "/")
		if len(l.Args) == 2 && strings.Count(id, "/") == 1 && len(l.Command.Subcommands) == 0 {
			return append(slices.Clip(before), id)
		}
	}
	return args
}
