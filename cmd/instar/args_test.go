package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
)

func TestFlagsFirst(t *testing.T) {
	app := newApp(ui.New(strings.NewReader(""), &strings.Builder{}, &strings.Builder{}))
	for in, want := range map[string]string{
		"instar apply shop.hcl -var version=2":         "instar apply -var version=2 shop.hcl",
		"instar apply shop.hcl -yes other.hcl":         "instar apply -yes shop.hcl other.hcl",
		"instar -o json service show shop -at 3":       "instar -o json service show -at 3 shop",
		"instar service show shop -o=yaml":             "instar service show -o=yaml shop",
		"instar logs shop -f -tail 5":                  "instar logs -f -tail 5 shop",
		"instar rollback shop -to 2 -h":                "instar rollback -to 2 -h",
		"instar rollback -h shop":                      "instar rollback -h",
		"instar -h rollback":                           "instar -h rollback",
		"instar rollback shop -reason -h":              "instar rollback -reason -h shop",
		"instar logs -- -f":                            "instar logs -- -f",
		"instar audit prove 7 -file log -key k":        "instar audit prove -file log -key k 7",
		"instar policy replay -since 90d":              "instar policy replay -since=2160h0m0s",
		"instar --address http://x status":             "instar --address http://x status",
		"instar apply shop.hcl -var":                   "instar apply -var shop.hcl",
		"instar rollout list shop -unknown":            "instar rollout list -unknown shop",
		"instar apply - -var-file x":                   "instar apply -var-file x -",
		"instar service scale shop 3 --reason because": "instar service scale --reason because shop 3",
	} {
		if got := strings.Join(flagsFirst(app, strings.Fields(in)), " "); got != want {
			t.Errorf("%s\nbecomes %s\nwant    %s", in, got, want)
		}
	}
}

// People add -h to a line that they have half typed, or to a hint.
func TestHelpBesideArguments(t *testing.T) {
	var check func(path []string, commands []*cli.Command)
	check = func(path []string, commands []*cli.Command) {
		for _, c := range commands {
			path := slices.Concat(path, []string{c.Name})
			if len(c.Subcommands) > 0 {
				check(path, c.Subcommands)
				continue
			}

			for _, rest := range []string{"shop migrate -h", "-h shop migrate", "shop/3 -h"} {
				var out, errOut strings.Builder
				line := slices.Concat(path, strings.Fields(rest))
				code := run(t.Context(), line, strings.NewReader(""), &out, &errOut)
				if code != 0 || !strings.Contains(out.String(), strings.Join(path, " ")+" - ") {
					t.Errorf("%s exits with %d: %s%.200s", line, code, &errOut, &out)
				}
			}
		}
	}
	check([]string{"instar"}, newApp(ui.New(strings.NewReader(""), &strings.Builder{}, &strings.Builder{})).Commands)
}
