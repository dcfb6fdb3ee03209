package docker

import (
	"context"
	"sync"

	"github.com/instarhq/instar/sdk"
)

// connection has the state of the connection to the engine: whether its events are being followed.
type connection struct {
	mu      sync.Mutex
	up      bool
	tried   bool
	err     error
	changed chan struct{} // closed at every change
	again   chan struct{} // receives a value to reconnect now
}

func newConnection() *connection {
	return &connection{changed: make(chan struct{}), again: make(chan struct{}, 1)}
}

// set records whether events are being followed, and if not, why.
func (l *connection) set(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up, l.tried, l.err = err == nil, true, err
	close(l.changed)
	l.changed = make(chan struct{})
}

// setConnected records whether events are being followed, and makes Probe check the engine.
func (t *target) setConnected(err error) {
	t.connection.set(err)
	t.Probes.Changed()
}

// connectionState is a copy of the state.
type connectionState struct {
	up, tried bool
	err       error           // why it is down
	changed   <-chan struct{} // closed at the next change
}

func (l *connection) state() connectionState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return connectionState{l.up, l.tried, l.err, l.changed}
}

// retryNow makes a broken connection reconnect now.
func (l *connection) retryNow() {
	select {
	case l.again <- struct{}{}:
	default:
	}
}

// await waits for the first attempt to connect, and returns Unavailable if the connection is down.
func (l *connection) await(ctx context.Context) error {
	l.retryNow()
	for {
		now := l.state()
		switch {
		case now.up:
			return nil
		case now.tried:
			return sdk.Unavailable(retryAfter, "%w", now.err)
		}
		select {
		case <-now.changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// retryIfDown makes a broken connection reconnect now, because the engine has answered another call.
func (l *connection) retryIfDown() {
	if !l.state().up {
		l.retryNow()
	}
}
