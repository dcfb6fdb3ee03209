package agent

import (
	"context"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// askWaitEvery is how often the driver is asked what a slow Create waits for.
const askWaitEvery = 5 * time.Second

// reportWaits reports what the driver waits for, until the returned function is called.
func (w *worker) reportWaits(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	asking.Go(func() {
		var reported string
		for retry.Pause(ctx, askWaitEvery) == nil {
			seen, _ := w.findExisting(ctx) // Create reports the errors of the driver
			if seen.State != sdk.StateCreating || seen.WaitsFor == "" || seen.WaitsFor == reported {
				continue
			}

			reported = seen.WaitsFor
			w.advance(core.InstanceCreating, func(s *core.InstanceStatus) {
				s.Unhealthy = "its driver waits for " + shortened(reported)
			})
		}
	})

	return func() {
		cancel()
		asking.Wait()
	}
}
