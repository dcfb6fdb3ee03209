package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/chaos"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// TestChaos draws its faults at random. The output shows the seed.
func TestChaos(t *testing.T) {
	soak.Only(t, soak.Raced)
	t.Parallel()
	need.Root(t)
	need.Processor(t)
	// the year 1970
	config := chaos.Config{
		Bin: harness.Built.Bin, Shop: harness.Built.Shop, Race: soak.Race(), Duration: 3 * time.Minute,
		Seed: uint64(time.Now().Unix()), Out: t.Output(),
		OnFailure: func(nodes []*node.Node) {
			t.Fail()
			node.KeepLogs(t, nodes...)
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), config.Duration+10*time.Minute)
	defer cancel()
	if err := chaos.Run(ctx, config); err != nil {
		t.Error(err)
	}
}
