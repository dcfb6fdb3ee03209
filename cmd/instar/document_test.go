package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/core/daemon/apitest"
	"github.com/instarhq/instar/e2e/soak"
)

// answer is what a command has printed and returned.
type answer struct {
	code           int
	stdout, stderr string
}

func runLine(ctx context.Context, args ...string) answer {
	var stdout, stderr bytes.Buffer
	code := run(ctx, append([]string{"instar"}, args...), strings.NewReader(""), &stdout, &stderr)
	return answer{code, stdout.String(), stderr.String()}
}

// isolate gives a test an empty folder and home, and an API of its own.
func isolate(t *testing.T) *apitest.Fixture {
	t.Helper()
	f, dir := apitest.New(t), t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", dir)
	t.Setenv("XDG_CONFIG_HOME", dir)
	t.Setenv("INSTAR_ADDR", f.URL)
	return f
}

// allCommands returns the commands by their names, such as "service show". Groups without an action of their own are
// left out.
func allCommands() map[string]*cli.Command {
	all := map[string]*cli.Command{}
	var add func(prefix string, commands []*cli.Command)
	add = func(prefix string, commands []*cli.Command) {
		for _, c := range commands {
			add(prefix+c.Name+" ", c.Subcommands)
			if hasFlag(c, "o") {
				all[prefix+c.Name] = c
			}
		}
	}
	add("", newApp(ui.New(strings.NewReader(""), io.Discard, io.Discard)).Commands)
	return all
}

// sampleLine returns a command with its required arguments. It does not wait, and uses only the folder and the API of
// the test.
func sampleLine(name string, c *cli.Command, address string) []string {
	line := strings.Fields(name)
	for flag, value := range map[string]string{"timeout": "1ms", "detach": "true", "data-dir": ".", "reason": "a test"} {
		if hasFlag(c, flag) {
			line = append(line, "-"+flag+"="+value)
		}
	}
	samples := map[string]string{
		"SERVICE[/NUMBER]": "shop/2", "INSTANCE": "shop-a", "NODE": "n1", "COUNT": "1", "NUMBER": "1", "SEQ": "1",
		"FILE|DIR…": "set.hcl",
		"ADDRESS":   address, "bash|zsh|fish": "bash", "--": "--",
	}
	for _, word := range strings.Fields(c.ArgsUsage) {
		if strings.HasPrefix(word, "[") || word == "|" || word == "<" {
			break
		}
		if sample, ok := samples[word]; ok {
			line = append(line, sample)
		} else {
			line = append(line, "shop")
		}
	}
	return line
}

// Every command accepts -yes, and prints one document with -o json, whether it succeeds or fails.
func TestEveryCommandPrintsOneDocument(t *testing.T) {
	soak.Only(t, soak.Sequential)
	for _, hasServices := range []bool{false, true} {
		f := isolate(t)
		if hasServices {
			f.Shop(t)
		}
		if err := os.WriteFile("set.hcl", []byte(`config "c" { data = "x" }`), 0o600); err != nil {
			t.Fatal(err)
		}
		// One after the other: all apps of a process share the help flag of urfave/cli.
		for name, c := range allCommands() {
			t.Run(name, func(t *testing.T) {
				// a command that is interrupted prints a document, too
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				words := len(strings.Fields(name))
				got := runLine(ctx, slices.Insert(sampleLine(name, c, f.URL), words, "-o", "json", "-yes")...)
				documents := []string{got.stdout}
				if c.Name == "logs" || name == "run" || name == "exec" || name == "console" || name == "port-forward" {
					documents = slices.Collect(strings.Lines(got.stdout))
				}
				for _, document := range documents {
					if !json.Valid([]byte(document)) || strings.TrimSpace(document) == "null" ||
						strings.Contains(got.stderr, "unknown flag") {
						t.Errorf("instar %s: %+v", name, got)
					}
				}
			})
		}
	}
}

func TestDocuments(t *testing.T) {
	isolate(t)
	warns := "variable \"v\" {\n  default   = \"x\"\n  sensitive = true\n}\nconfig \"c\" { data = var.v }\n"
	if err := os.WriteFile("warns.hcl", []byte(warns), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{
		"service list":       "[]\n",
		"rollout list":       "[]\n",
		"context list":       "[]\n",
		"service show nope":  `"code": "not_found"`,
		"status -nonsense":   `"message": "unknown flag -nonsense"`,
		"validate warns.hcl": `"summary": "Sensitive value in plain text"`,
	} {
		got := runLine(t.Context(), append(strings.Fields(line), "-o", "json")...)
		if !json.Valid([]byte(got.stdout)) || !strings.Contains(got.stdout, want) {
			t.Errorf("instar %s: %+v, want %s", line, got, want)
		}
	}
}
