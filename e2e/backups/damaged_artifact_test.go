package backups

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// The source of a program is gone, and two of its three copies are damaged, among them that of the leader.
func TestBackupTakesTheWholeCopyOfAnArtifact(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.EmptyTrio(t, harness.Built.Bin)
	sum := harness.ScriptIn(t, tr.Dir, `printf '#!/bin/sh\nexec sleep 9999\n' >idle; chmod +x idle; sha256sum <idle`)[:64]
	tr.Must(t, 0, "apply", "-yes", harness.Declare(t, fmt.Sprintf(`service "idle" {
		instances = "every_node"
		artifact { source = %q }
		compute "process" { command = ["./idle"] }
		rollout { bake = "0s" }
	}`, filepath.Join(tr.Dir, "idle"))))
	harness.ScriptIn(t, tr.Dir, "rm idle")
	repository, password := harness.ResticPlace(t)
	tr.Must(t, 0, "backup", "init", repository, "-password-file", password)

	leader, err := tr.Leader(tr.Ctx)
	harness.FailOn(t, err)
	copies := "$(find . -path '*/blobs/" + sum + "')"
	damage := func() {
		// The leader asks the other nodes in the order of their names.
		for _, i := range []int{leader, []int{1, 0, 0}[leader]} {
			harness.ScriptIn(t, tr.Nodes[i].DataDir(), "for f in "+copies+"; do printf X | dd of=$f conv=notrunc; done")
		}
	}

	damage()
	if out := tr.Must(t, 0, "backup", "create"); strings.Contains(out, "incomplete") {
		t.Errorf("a node has a whole copy, but:\n%s", out)
	}
	if got := harness.ScriptIn(t, tr.Nodes[leader].DataDir(), "cat "+copies+" | sha256sum"); got[:64] != sum {
		t.Errorf("the copy of the leader has the checksum %s, want %s", got, sum)
	}

	damage()
	file := filepath.Join(tr.Dir, "whole.instar")
	tr.Must(t, leader, "snapshot", "save", "-artifacts", file)
	if out := tr.Must(t, leader, "snapshot", "inspect", "-o", "json", file); strings.Contains(out, `"missing"`) {
		t.Errorf("a node has a whole copy, but the snapshot file lacks it:\n%s", out)
	}
}
