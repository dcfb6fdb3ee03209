package replica

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestIntervalGrowsWithTheCostOfRounds(t *testing.T) {
	for _, c := range []struct {
		isDeclared bool
		took, want int // seconds
	}{
		{false, 0, 8}, {false, 3, 30}, {false, 15, 30}, {false, 50, 8}, {true, 5, 8},
	} {
		g := state.Replicated{Replication: new(core.VolumeSpec).Replication(), HasCopyEvery: c.isDeclared}
		got := interval(g, time.Duration(c.took)*time.Second)
		if int(got.Seconds()) != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
