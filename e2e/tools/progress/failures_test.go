package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/soak"
)

func TestWhichFailuresGetASecondAttempt(t *testing.T) {
	soak.Slow(t) // it links three programs
	t.Parallel()
	module := t.TempDir()
	write := func(file, text string) {
		path := filepath.Join(module, file)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("go.mod", "module m\n")
	bodies := map[string]string{
		"fails":  `t.Run("part", func(t *testing.T) { t.Error("the cause") })`,
		"races":  `t.Error("WARNING: DATA" + " RACE")`,
		"panics": `panic("the other tests do not run")`,
		"broken": `it does not compile`,
	}
	for pkg, body := range bodies {
		write(pkg+"/a_test.go", "package a\nimport \"testing\"\nfunc TestA(t *testing.T) {\n"+body+"\n}\n")
	}

	for pkg := range bodies {
		test := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "./"+pkg)
		test.Dir, test.Env = module, append(os.Environ(), "GOWORK=off")
		events, _ := test.Output() // each one fails

		r, folder := newRun(io.Discard), t.TempDir()
		for line := range strings.Lines(string(events)) {
			r.read(line)
		}
		if err := r.failures.write(folder); err != nil || len(r.failed) == 0 {
			t.Fatalf("%s: %v\n%s", pkg, err, events)
		}

		text, _ := os.ReadFile(filepath.Join(folder, "1")) // it is missing without a second attempt
		isRepeated := strings.HasPrefix(string(text), "m/"+pkg+" TestA\n")
		if isRepeated != (pkg == "fails") || isRepeated != strings.Contains(string(text), "the cause") {
			t.Errorf("%s: %q", pkg, text)
		}
	}
}
