package plane

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/instarhq/instar/sdk/kit/retry"
)

// A machine has vanished after knockAfter + knocks × knockTimeout, which is one second.
const (
	// quickEvery is how often a relay sends updates to a watcher that has urgent endpoints.
	quickEvery = 200 * time.Millisecond
	// knockAfter is the time without an update after which the watcher tests the machine.
	knockAfter   = 400 * time.Millisecond
	knocks       = 3
	knockTimeout = 200 * time.Millisecond
)

// Other streams outlast a short outage of the network. They end after lastKnocks × dialTimeout without an answer.
const lastKnocks = 5

var errVanished = errors.New("its machine does not answer")

// setUrgent sets whether the streams of an endpoint must not wait for a machine that has vanished.
func (m *member) setUrgent(id string, isUrgent bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if isUrgent {
		m.urgent[id] = true
	} else {
		delete(m.urgent, id)
	}
}

func (m *member) hasUrgent() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.urgent) > 0
}

// onVanish calls end if the machine vanishes while an endpoint is urgent, or if it stays away.
func (m *member) onVanish(endpoint string, end func()) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()

	stopLate := context.AfterFunc(m.expected, end)
	stopEarly := context.AfterFunc(m.present, func() {
		m.mu.Lock()
		isUrgent := m.urgent[endpoint]
		m.mu.Unlock()
		if isUrgent {
			end()
		}
	})
	return func() {
		stopEarly()
		stopLate()
	}
}

// watchMachine notices a pulled plug. A late update alone proves nothing, because the other relay may be busy. But its
// kernel would still accept or refuse a connection.
func (m *member) watchMachine() {
	wait := knockAfter
	for failed := 0; retry.Pause(m.ctx, wait) == nil; {
		m.mu.Lock()
		address, heard, isWatched := m.address, m.heard, m.up && m.isQuick
		m.mu.Unlock()
		switch {
		case !isWatched:
			failed, wait = 0, updateEvery
		case time.Since(heard) < knockAfter:
			failed, wait = 0, knockAfter-time.Since(heard)
		case failed == knocks:
			m.markVanished()
			failed = 0
		case knock(m.ctx, address, knockTimeout):
			failed, wait = 0, knockAfter
		default:
			failed, wait = failed+1, 0
		}
	}
}

// awaitMachine ends all streams to an unreachable relay, unless its kernel answers. A client cannot notice the loss by
// itself, because its keep-alive probes end at the proxy. Streams outlive close, and so does this.
func (m *member) awaitMachine(address string) {
	for range lastKnocks {
		if knock(context.Background(), address, dialTimeout) || m.isUp() {
			return
		}
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.giveUp()
	m.expected, m.giveUp = context.WithCancel(context.Background())
}

// knock reports whether the kernel of a machine answers. A failure always takes the timeout.
func knock(ctx context.Context, address string, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // it has no data
	}
	if err == nil || errors.Is(err, syscall.ECONNREFUSED) {
		return true
	}
	<-ctx.Done()
	return false
}

// markVanished closes the outlets, and then the urgent streams. A proxy would send a request into each idle one.
func (m *member) markVanished() {
	m.markDown(errVanished)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.vanish()
	m.present, m.vanish = context.WithCancel(context.Background())
}
