package proxy

import (
	"context"
	"time"
)

// Close implements serve.Closer. It closes the listeners, unless another process has taken over, and waits for requests
// in flight until ctx or the longest drain deadline ends. The state stays on disk.
func (d *Driver) Close(ctx context.Context) error {
	d.mu.Lock()
	first, inCharge := !d.closed, !d.superseded && d.dir != ""
	d.closed = true
	d.updateWays()
	if first && inCharge {
		// From here on, another process can start from the state on disk.
		d.server.Retire()
		d.names.Serve(nil)
		_ = d.control.Close()
		_ = d.lock.Release()
	}
	d.probes.Changed()
	ctx, cancel := context.WithTimeout(ctx, d.longestDrain())
	defer cancel()
	d.mu.Unlock()
	if inCharge {
		ending, done := context.WithCancel(context.Background())
		defer done()
		go d.closeIdle(ending)
	}
	if d.server.Drained(ctx) != nil {
		d.server.CloseAll()
	}
	d.server.FlushAccessLog()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.predecessor != nil {
		_ = d.predecessor.link.Close() // the process before this one drains alone, as it would if this one were killed
	}
	return nil
}

// closeIdle closes connections without a request until ctx ends. So clients detect that the process ends.
func (d *Driver) closeIdle(ctx context.Context) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		d.mu.Lock()
		if ctx.Err() == nil { // otherwise the listeners may be open again, with new clients
			d.server.CloseIdle()
		}
		d.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
