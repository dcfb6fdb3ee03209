package process_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Databases are often started by a shell, which prepares their directory. An upgrade of their package is drift, too.
func TestDriftOfProgramBehindShell(t *testing.T) {
	n := newNode(t)
	tool := filepath.Join(n.shared, "server")
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	install := func(content []byte) {
		t.Helper()
		if err := errors.Join(os.WriteFile(tool+".new", content, 0o755), os.Rename(tool+".new", tool)); err != nil {
			t.Fatal(err)
		}
	}
	install(shell)
	spec := n.spec("/bin/sh", "-c", "exec "+tool+" -c 'echo ready; sleep 3600; exit'")
	made := n.create(spec)
	n.eventually("the server runs", func() bool { return len(n.logs(spec.ID)) > 0 })

	install(shell)
	if seen := n.inspect(spec.ID); seen.Fingerprint != made.Fingerprint {
		t.Errorf("the same version again is drift: %+v", seen.Drift)
	}
	install([]byte("new version"))
	if seen := n.inspect(spec.ID); seen.Fingerprint == made.Fingerprint ||
		!slices.Equal(seen.Drift.Changes, []string{tool + " has changed"}) {
		t.Errorf("a new version is the drift %+v", seen.Drift)
	}
}
