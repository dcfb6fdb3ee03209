package harness

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Exists reports whether a file exists.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Execute runs a program, which must succeed, and returns its output.
func Execute(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// FailOn ends the test if there is an error.
func FailOn(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// DevelopmentTool returns the path of a program that only tests need.
func DevelopmentTool(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.CommandContext(t.Context(), filepath.Join(Built.Repository, ".ci/tool"), name).Output()
	if err != nil {
		t.Fatalf(".ci/tool %s: %v", name, err)
	}
	return strings.TrimSpace(string(path))
}

// ScriptIn runs a shell script in a folder, and returns its output. The script must succeed.
func ScriptIn(t *testing.T, dir, script string) string {
	t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir = dir
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
