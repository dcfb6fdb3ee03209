package agent

import (
	"context"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// slowStartPauses are the times between the reports of a slow start. They are few, because each report is a record of
// the log (I14).
var slowStartPauses = []time.Duration{10 * time.Second, 30 * time.Second, 80 * time.Second}

// reportSlowStart reports the last lines of an instance that runs, but has never passed its checks. A failed check
// only says that the program does not answer, and the program often says why.
func (w *worker) reportSlowStart(ctx context.Context) {
	for _, pause := range slowStartPauses {
		if retry.Pause(ctx, pause) != nil {
			return
		}

		w.mu.Lock()
		status := w.status
		w.mu.Unlock()
		if status.Verified {
			return
		}
		if status.Unhealthy == "" {
			continue
		}

		lines := w.lastLines(ctx)
		if len(lines) == 0 || slices.Equal(lines, status.SlowStart.Lines()) {
			continue
		}
		w.advance(core.InstanceRunning, func(s *core.InstanceStatus) {
			if !s.Verified {
				s.SlowStart = &core.SlowStart{Logs: lines}
			}
		})
	}
}
