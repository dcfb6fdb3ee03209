// Package cmdline reads command lines without running them, and completes them in shells. It never calls an action.
package cmdline

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// Line is a command line, which may be incomplete or wrong.
type Line struct {
	Path    []string          // the names of the command and its parents, without aliases
	Command *cli.Command      // the program itself if Path is empty
	Args    []string          // positional arguments
	Values  map[string]string // of flags, by their first name
	Pending cli.Flag          // the last word is this flag, and its value is missing
	Literal bool              // the line has "--", so further words are not flags
}

// Parse reads the words that follow the name of the program.
func Parse(app *cli.App, words []string) Line {
	l := Line{Command: &cli.Command{Flags: app.Flags, Subcommands: app.Commands}, Values: map[string]string{}}
	for _, word := range words {
		switch sub := l.Command.Command(word); {
		case l.Pending != nil:
			l.Values[l.Pending.Names()[0]], l.Pending = word, nil
		case word == "--" && !l.Literal:
			l.Literal = true
		case len(word) > 1 && word[0] == '-' && !l.Literal:
			l.addFlag(word)
		case sub != nil && len(l.Args) == 0:
			l.Path, l.Command = append(l.Path, sub.Name), sub
		default:
			l.Args = append(l.Args, word)
		}
	}
	return l
}

// Name returns the command without the program: "service show".
func (l *Line) Name() string { return strings.Join(l.Path, " ") }

func (l *Line) addFlag(word string) {
	name, value, hasValue := strings.Cut(strings.TrimLeft(word, "-"), "=")
	switch f := findFlag(l.Command.Flags, name); {
	case f == nil:
	case hasValue:
		l.Values[f.Names()[0]] = value
	case takesValue(f):
		l.Pending = f
	default:
		l.Values[f.Names()[0]] = "true"
	}
}

func findFlag(flags []cli.Flag, name string) cli.Flag {
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			return f
		}
	}
	return nil
}

func takesValue(f cli.Flag) bool {
	documented, ok := f.(cli.DocGenerationFlag)
	return ok && documented.TakesValue()
}
