package process_test

import (
	"os"
	"slices"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// A service can write to its own files in a directory of the operator, and no other service can.
func TestServiceKeepsItsUserForASource(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("it needs root")
	}
	source := t.TempDir()
	if err := os.Chmod(source, 0o777); err != nil {
		t.Fatal(err)
	}
	specOf := func(n *node, service, script string) sdk.InstanceSpec {
		spec := n.spec("/bin/sh", "-c", script)
		spec.Service, spec.Volumes = service, []sdk.Volume{{Path: "data", Source: source}}
		return spec
	}
	expect := func(n *node, service, file string, canWrite bool) {
		t.Helper()
		lines := n.output(specOf(n, service, "umask 077; touch data/"+file+" && echo written; true"))
		if slices.Contains(lines, "written") != canWrite {
			t.Errorf("%s should write to %s: %t, and says %q", service, file, canWrite, lines)
		}
	}

	// Both names prefer the same one of these ids.
	const config = `{"uid_range": "2031000000-2031000001"}`
	n := newNodeAt(t, t.TempDir(), config)
	serving := n.create(specOf(n, "db", "exec sleep 999"))
	expect(n, "db", "first", true)
	expect(n, "db", "first", true)
	expect(n, "shop", "first", false)
	expect(n, "shop", "second", true)
	if n.inspect(serving.ID).Exit != nil {
		t.Error("the end of an instance has ended another one with its user")
	}

	n.destroy(serving.ID, 0)
	n.reopen()
	expect(n, "shop", "second", true)
	expect(newNodeAt(t, t.TempDir(), config), "db", "first", true)
}
