package features_test

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

func (b *beats) isOff(ctx context.Context, node string) (isOff bool) {
	b.set(func() { isOff = b.off == node })
	if isOff {
		<-ctx.Done()
	}
	return isOff
}

func TestOnlyASilentKernelMeansThatAMachineHasVanished(t *testing.T) {
	for _, off := range []string{"n2", ""} {
		withStartedNodes(t, func(c *cluster) {
			hasVanished := func() bool {
				s, _ := state.NodeStatuses.Get(c.state.View(), "n2")
				return s.Vanished
			}
			c.beats.set(func() { c.beats.off = off })
			c.beats.away("n2")
			c.after(14 * time.Second)
			if hasVanished() {
				t.Error("it has vanished before half of the grace")
			}

			c.after(2 * time.Second)
			c.want("n2", core.NodeUnreachable)
			if hasVanished() != (off == "n2") {
				t.Errorf("with %q off, it has vanished: %t", off, hasVanished())
			}

			c.beats.heard("n2")
			c.after(2 * time.Second)
			c.want("n2", core.NodeReady)
		})
	}
}
