package links

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
)

func TestGenerationChangesOnlyWithTheRules(t *testing.T) {
	need.Root(t)
	need.Program(t, "nft")
	runtime.LockOSThread() // the thread ends with the test, and its network with it
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		command string
		changes bool
	}{{"add table ip a", true}, {"list ruleset", false}, {"add table inet b", true}, {"delete table ip a", true}} {
		before := rulesGeneration()
		if _, err := nft(t.Context(), c.command); err != nil {
			t.Fatal(err)
		}
		if after := rulesGeneration(); after == 0 || (after != before) != c.changes {
			t.Errorf("%s: the generation goes from %d to %d", c.command, before, after)
		}
	}
}
