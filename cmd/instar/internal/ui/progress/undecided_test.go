package progress

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

// While there is no leader, the log says so once, and not after the end of the rollout.
func TestLineWhileNothingIsDecided(t *testing.T) {
	v := rollout(core.RolloutVerifying)
	v.Progress.Undecided = "a leader: without one nothing is decided"
	if line := Line(&v); !strings.Contains(line, "it waits for a leader") {
		t.Error(line)
	}
	v.Rollout.Phase = core.RolloutSucceeded
	if line := Line(&v); strings.Contains(line, "leader") {
		t.Error(line)
	}
}
