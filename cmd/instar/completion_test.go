package main

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/e2e/soak"
)

func TestCompletionCandidates(t *testing.T) {
	f := isolate(t)
	f.Shop(t)
	for line, want := range map[string]string{
		"instar roll":                             "rollback rollout",
		"A=b instar -o json service sc":           "scale",
		"instar rollback ":                        "shop",
		"instar rollback shop ":                   "",
		`instar rollback -reason "a b" 's`:        "shop",
		"instar rollback shop -reason ":           "",
		"instar rollback shop --rea":              "--reason",
		"instar rollout watch shop/2":             "shop/2",
		"instar rollout abort ":                   "shop",
		"instar node drain ":                      "n1",
		"instar patch run -nodes ":                "n1",
		"instar service rebalance a b ":           "shop",
		"instar events -service=":                 "-service=shop",
		"instar plan -o m":                        "markdown",
		"instar completion ":                      "bash fish zsh",
		"instar run shop -- ":                     "",
		"instar -context nope rollback ":          "",
		"instar -address unix://./none rollback ": "",
	} {
		got := runLine(t.Context(), "__complete", "--", line)
		if strings.Join(strings.Fields(got.stdout), " ") != want || got.code != ui.ExitDone || got.stderr != "" {
			t.Errorf("%q: %+v, want %q", line, got, want)
		}
	}
}

// The scripts of earlier versions run the typed words with one more flag.
func TestCompletionOnlyReads(t *testing.T) {
	soak.Only(t, soak.Sequential)
	isolate(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		http.NotFound(w, r)
	}))
	defer server.Close()
	t.Setenv("INSTAR_ADDR", server.URL)
	for name, c := range allCommands() {
		for _, last := range [][]string{nil, {"-reason"}, {"-context"}, {"--"}, {"--", "x"}} {
			typed := slices.Concat(sampleLine(name, c, server.URL), last)
			for _, args := range [][]string{
				append(typed, "--generate-bash-completion"), {"__complete", "--", "instar " + strings.Join(typed, " ") + " "},
			} {
				if got := runLine(t.Context(), args...); got.code != ui.ExitDone || got.stderr != "" ||
					strings.Contains(got.stdout, " ") {
					t.Errorf("instar %q: %+v", args, got)
				}
			}
		}
	}
}
