package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

// otherWords has the commands for words of other tools.
var otherWords = map[string]string{
	"deploy": "apply", "up": "apply", "ps": "instance list", "undo": "rollback", "format": "fmt",
	"down": "service delete", "destroy": "service delete", "stop": "service scale SERVICE 0", "logout": "context remove",
}

// maxSuggestions keeps a hint within a line.
const maxSuggestions = 3

// unknownCommand is the error for a word that is not a command of the program or of a group.
func unknownCommand(c *cli.Context) error {
	word, path := c.Args().First(), cmp.Or(c.Command.HelpName, c.App.Name)
	err := ui.Usage("unknown command %q", word)
	if path != c.App.Name {
		err = ui.Usage("%s has no command %q", c.Command.Name, word)
	}
	found := suggestCommands(c, path)
	if len(found) == 0 {
		return err.WithHint("%s -h lists them", path)
	}
	return err.WithHint("did you mean `%s`?", strings.Join(found[:min(len(found), maxSuggestions)], "` or `"))
}

func suggestCommands(c *cli.Context, path string) (found []string) {
	word := c.Args().First()
	if command, ok := otherWords[word]; ok {
		return []string{"instar " + command}
	}
	if path == c.App.Name {
		found = commandsWithVerb(c.App, word, c.Args().Get(1))
	} else if top := c.App.Command(word); top != nil && len(top.Subcommands) == 0 { // instar service logs
		found = []string{"instar " + word}
	}
	if found != nil {
		return found
	}
	for _, command := range closest(word, c.Command.VisibleCommands()) {
		found = append(found, path+" "+command.Name)
	}
	return found
}

// commandsWithVerb finds the groups for `instar restart shop` and `instar list nodes`.
func commandsWithVerb(app *cli.App, verb, next string) (found []string) {
	for _, groups := range [][]*cli.Command{closest(next, app.Commands), {app.Command("service")}, app.Commands} {
		for _, group := range groups {
			if sub := group.Command(verb); sub != nil {
				found = append(found, "instar "+group.Name+" "+sub.Name)
			}
		}
		if found != nil {
			break
		}
	}
	return found
}

// flagHint says what to write instead of an unknown flag.
func flagHint(c *cli.Command, name string) string {
	if name == "detach" && hasFlag(c, "timeout") {
		return "this command always waits; -timeout limits how long"
	}
	if found := closest(name, c.VisibleFlags()); len(found) > 0 {
		return "did you mean -" + found[0].Names()[0] + "?"
	}
	return flagsHint
}

// closest returns the commands or flags of which word may be a typo or the beginning.
func closest[T interface{ Names() []string }](word string, all []T) (found []T) {
	word = strings.ToLower(word)
	best := min(len(word)/3, 2)
	for _, candidate := range all {
		distance := best + 1
		for _, name := range candidate.Names() {
			distance = min(distance, levenshtein.Distance(word, name, nil))
			if strings.HasPrefix(name, word) || sortLetters(name) == sortLetters(word) {
				distance = min(distance, 1)
			}
		}
		if distance < best {
			best, found = distance, nil
		}
		if distance == best {
			found = append(found, candidate)
		}
	}
	return found
}

func sortLetters(word string) string { return string(slices.Sorted(slices.Values([]rune(word)))) }
