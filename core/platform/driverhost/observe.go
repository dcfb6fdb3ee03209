package driverhost

import (
	"context"
	"errors"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/scrub"
	"github.com/instarhq/instar/sdk"
)

// Observer counts the calls of drivers for metrics. It must return immediately.
type Observer interface {
	// Called is called at the end of a call. method is the name of the sdk's method. code is empty after a success. took
	// is 0 for streams, whose duration depends on the caller.
	Called(kind core.DriverKind, driver, target, method string, took time.Duration, code sdk.Code)
}

// observe reports a call to the observer. It ignores calls that the caller has cancelled, because they do not describe
// the driver.
func (t *target) observe(ctx context.Context, method string, began time.Time, err error) {
	observer := t.host.cfg.Observer
	if observer == nil || ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return
	}
	var took time.Duration
	if !began.IsZero() {
		took = time.Since(began)
	}
	var code sdk.Code
	if err != nil {
		code = sdk.CodeOf(err)
	}
	observer.Called(t.key.kind, t.key.driver, t.key.name, method, took, code)
}

func (t *target) count(counter *uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*counter++
}

// TargetFigures is a target with statistics of its processes since the start of the Host.
type TargetFigures struct {
	core.Target
	Launches uint64 // number of started processes, without reconnected ones
	Failures uint64 // number of processes that ended, hung or did not start
	Log      string // file with the standard error of the process
	// Scrubber removes the target's credentials from that file.
	Scrubber *scrub.Scrubber `json:"-"`
}

// Figures returns all targets, sorted by kind, driver and name.
func (h *Host) Figures() []TargetFigures {
	h.mu.Lock()
	list := h.sorted()
	h.mu.Unlock()
	out := make([]TargetFigures, len(list))
	for i, t := range list {
		t.mu.Lock()
		out[i] = TargetFigures{
			Target: t.status, Launches: t.launches, Failures: t.failures, Log: t.logPath(), Scrubber: t.scrubber.Load(),
		}
		t.mu.Unlock()
	}
	return out
}
