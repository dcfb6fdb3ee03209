package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	for name, tt := range map[string]struct{ source, want, fails string }{
		"no mark":   {source: `func TestA(t *T) {}`, want: "short DIR .\n"},
		"only main": {source: `func TestMain(m *M) {}`},
		"only long tests": {
			source: `func TestA(t *T) { soak.Only(t) }; func TestB(t *T) { soak.Only(t) }`,
			want:   "plain DIR ^(TestA|TestB)$\n",
		},
		"kinds": {
			source: `func TestA(t *T) { soak.Only(t, soak.Upgrade) }; func TestB(t *T) { soak.Again(t, soak.Raced) }`,
			want:   "raced DIR ^(TestB)$\nshort DIR .\nupgrade DIR ^(TestA)$\n",
		},
		"a long subtest": {
			source: `func TestA(t *T) { t.Run("x", func(t *T) { soak.Only(t) }) }`,
			want:   "plain DIR ^(TestA)$\nshort DIR .\n",
		},
		"a mark in a helper": {source: `func start(t *T) { soak.Only(t) }`, fails: "start has a mark but is not a test"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "a_test.go"), []byte("package a\n"+tt.source), 0o600); err != nil {
				t.Fatal(err)
			}
			var out strings.Builder
			err := list(&out, dir)
			if (err != nil) != (tt.fails != "") || err != nil && !strings.Contains(err.Error(), tt.fails) {
				t.Fatalf("error %v, want %q", err, tt.fails)
			}
			if got := strings.ReplaceAll(out.String(), dir, "DIR"); got != tt.want {
				t.Errorf("got\n%swant\n%s", got, tt.want)
			}
		})
	}
}
