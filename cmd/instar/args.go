package main

import (
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/spec"
)

// flagsFirst moves flags in front of positional arguments, because urfave/cli stops to look for flags
// at the first positional one and people write `instar apply shop.hcl -var version=2`. Everything after
// "--" stays where it is.
func flagsFirst(app *cli.App, args []string) []string {
	if len(args) == 0 {
		return args
	}
	out := []string{args[0]}
	flags, commands := app.Flags, app.Commands
	rest, needsCommand := args[1:], true
	var leading []string // the flags between the last command and its arguments
	for len(rest) > 0 {
		n := leadingFlags(flags, rest)
		leading, _ = partition(flags, rest[:n])
		out = append(out, leading...)
		rest = rest[n:]
		if len(rest) == 0 || rest[0] == "--" {
			return append(out, rest...)
		}
		cmd := find(commands, rest[0])
		if cmd == nil && needsCommand {
			return append(out, rest...) // the error must be about this word, not about its flags
		}
		if cmd == nil {
			break
		}
		out = append(out, rest[0])
		rest, leading = rest[1:], nil
		flags, commands = cmd.Flags, cmd.Subcommands
		needsCommand = len(commands) > 0 && !hasFlag(cmd, "o") // see inherit
	}
	moved, positional := partition(flags, rest)
	if asksForHelp(flags, slices.Concat(leading, moved)) {
		positional = nil // the library would take the first one for a topic of the help
	}
	return append(append(out, moved...), positional...)
}

// asksForHelp reports whether -h is one of some flags, and not the value of one.
func asksForHelp(flags []cli.Flag, args []string) bool {
	for i := 0; i < len(args); i += words(flags, args[i:]) {
		if slices.Contains(cli.HelpFlag.Names(), strings.TrimLeft(args[i], "-")) {
			return true
		}
	}
	return false
}

// leadingFlags counts the words at the beginning of args that are flags or their values.
func leadingFlags(flags []cli.Flag, args []string) int {
	n := 0
	for n < len(args) && isFlag(args[n]) {
		n += words(flags, args[n:])
	}
	return min(n, len(args))
}

func partition(flags []cli.Flag, args []string) (moved, positional []string) {
	for i := 0; i < len(args); {
		switch {
		case args[i] == "--":
			return moved, append(positional, args[i:]...)
		case isFlag(args[i]):
			n := min(words(flags, args[i:]), len(args)-i)
			moved = append(moved, plainDuration(flags, args[i:i+n])...)
			i += n
		default:
			positional = append(positional, args[i])
			i++
		}
	}
	return moved, positional
}

func isFlag(word string) bool {
	return len(word) > 1 && word[0] == '-' && word != "--"
}

// plainDuration rewrites the value of a duration for the flag package, which does not know days. -since also takes
// a time, as it does in the commands where it is no duration.
func plainDuration(flags []cli.Flag, args []string) []string {
	name, value, joined := strings.Cut(args[0], "=")
	if !joined && len(args) > 1 {
		value = args[1]
	}
	for _, f := range flags {
		if _, duration := f.(*cli.DurationFlag); !duration || !slices.Contains(f.Names(), strings.TrimLeft(name, "-")) {
			continue
		}
		if d, err := spec.ParseDuration(value); err == nil {
			return []string{name + "=" + d.String()}
		}
		if at, _ := ui.ParseTime(value, time.Local); !at.IsZero() && slices.Contains(f.Names(), "since") {
			return []string{name + "=" + (time.Since(at).Truncate(time.Second) + time.Second).String()}
		}
	}
	return args
}

// words counts the arguments that belong to the flag at args[0]: two if its value is a separate argument.
func words(flags []cli.Flag, args []string) int {
	name := strings.TrimLeft(args[0], "-")
	if strings.Contains(name, "=") {
		return 1
	}
	for _, f := range flags {
		for _, n := range f.Names() {
			if n != name {
				continue
			}
			if _, boolean := f.(*cli.BoolFlag); boolean {
				return 1
			}
			return 2
		}
	}
	return 1 // unknown: urfave/cli says so
}

func find(commands []*cli.Command, name string) *cli.Command {
	for _, c := range commands {
		if c.HasName(name) {
			return c
		}
	}
	return nil
}

// verbatim makes repeatable flags keep the white space of their values.
func verbatim(flags []cli.Flag) {
	for _, f := range flags {
		if texts, ok := f.(*cli.StringSliceFlag); ok {
			texts.KeepSpace = true
		}
	}
}
