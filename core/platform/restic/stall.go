package restic

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/sdk/kit/retry"
)

// restic 0.14 waits forever for a store that accepts connections and never answers. A backup may rightly take days, so
// a call has no limit itself. It is ended when the kernel's counters show that restic no longer moves data.

// Tests shorten these limits.
var (
	// transferLimit leaves newer versions of restic the time to repeat a stuck request themselves.
	transferLimit = 10 * time.Minute
	queryLimit    = 2 * time.Minute
)

const (
	// minProgress is how many bytes restic must move within a limit. Its timers and the renewal of its lock move less.
	minProgress = 64 << 10
	// samples is how often the counters are read within a limit.
	samples = 10
)

var errStalled = errors.New("restic has made no progress")

func (c *call) stallLimit() time.Duration {
	if c.isQuery {
		return queryLimit
	}
	return transferLimit
}

// activity has what the kernel's counters do not show about one run of restic.
type activity struct {
	status atomic.Int64 // bytes of messages, which restic also writes while it hangs
	// excuses counts the reasons for which restic may be waiting for instar, and not for the store.
	excuses atomic.Int32
}

// awaitStall reports whether restic stalls before ctx ends. Without counters it cannot tell, and returns false.
func (a *activity) awaitStall(ctx context.Context, limit time.Duration, moved func() (int64, error)) bool {
	var atProgress int64
	for idle := 0; idle < samples; {
		if retry.Pause(ctx, limit/samples) != nil {
			return false
		}
		total, err := moved()
		if err != nil {
			return false
		}

		data := total - a.status.Load()
		if data-atProgress >= minProgress || a.excuses.Load() > 0 {
			atProgress = data
			idle = 0
		} else {
			idle++
		}
	}
	return true
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// statusTo returns a writer for output that is no progress.
func (a *activity) statusTo(w io.Writer) io.Writer {
	return writerFunc(func(p []byte) (int, error) {
		a.status.Add(int64(len(p)))
		return w.Write(p)
	})
}

// stdout returns the standard output for a call. A slow reader of its data excuses restic.
func (a *activity) stdout(c *call) io.Writer {
	switch {
	case c.stdout == nil:
		return a.statusTo(io.Discard)
	case c.printsStatus:
		return a.statusTo(c.stdout)
	}
	return writerFunc(func(p []byte) (int, error) {
		a.excuses.Add(1)
		defer a.excuses.Add(-1)
		return c.stdout.Write(p)
	})
}

// runFeed writes the input of restic. A feed excuses restic, except while it waits for restic to read.
func (a *activity) runFeed(ctx context.Context, feed Stream, stdin io.Writer) error {
	a.excuses.Add(1)
	defer a.excuses.Add(-1)
	return feed(ctx, writerFunc(func(p []byte) (int, error) {
		a.excuses.Add(-1)
		defer a.excuses.Add(1)
		return stdin.Write(p)
	}))
}

// explainStall names the repository, and the reason for which restic has repeated a request, if it has.
func (r *Repository) explainStall(c *call, said *messages) error {
	cause := ""
	for _, line := range said.lines {
		if strings.Contains(line, "retrying after") {
			cause = ": " + r.hideSecrets(line) + outbound.Advice(line)
			break
		}
	}
	return core.Errorf(core.CodeUnavailable, "%w with %s for %s%s", errStalled, Redact(r.Address), c.stallLimit(), cause).
		WithHint("check that the store answers this node, and that the disks of the node work")
}
