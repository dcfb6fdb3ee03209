package replica

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func TestIntervalGrowsWithTheCostOfRounds(t *testing.T) {
	for _, c := range []struct {
		isDeclared         bool
		before, last, want int // seconds
	}{
		{false, 1, 1, 8}, {false, 0, 20, 8}, {false, 3, 4, 18}, {false, 15, 10, 30}, {false, 50, 50, 8}, {true, 5, 5, 8},
	} {
		g := state.Replicated{Replication: new(core.VolumeSpec).Replication(), HasCopyEvery: c.isDeclared}
		got := interval(g, [2]time.Duration{time.Duration(c.before) * time.Second, time.Duration(c.last) * time.Second})
		if int(got.Seconds()) != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
