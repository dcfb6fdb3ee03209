package forward

import (
	"context"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
)

// A receiver that stops reading holds up neither the output of instances nor the end of the daemon.
func TestReceiverThatStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := New(&Receiver{Scheme: "unix", Address: filepath.Join(t.TempDir(), "gone")}, hclog.NewNullLogger())
		f.conn, _ = net.Pipe()
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		group.Go(func() { _ = f.Run(ctx) })

		began := time.Now()
		for range queueLines + 100 {
			f.Send("shop", core.LogEntry{})
		}
		cancel()
		group.Wait()
		if took := time.Since(began); took < timeout || took > 2*timeout || f.dropped.Load() == 0 {
			t.Errorf("%d lines are dropped after %s", f.dropped.Load(), took)
		}
	})
}
