package fsm

import (
	"fmt"
	"time"

	"github.com/instarhq/instar/core"
)

// runFlusher writes the effects of Apply to the file, soon after they exist, in one durable transaction. It ends with
// Close, after a last flush, or with a failure.
func (m *Machine) runFlusher() {
	defer close(m.flusherEnded)
	for {
		select {
		case <-m.wake:
		case <-m.closing:
			_ = m.Flush() // the machine stores the failure
			return
		}
		stop := m.after(m.options.FlushEvery, func() { signal(m.urgent) })
		select {
		case <-m.urgent:
		case <-m.closing:
		}
		stop()
		if m.Flush() != nil {
			return
		}
	}
}

// after calls f after the given time, unless it is stopped before.
func (m *Machine) after(d time.Duration, f func()) (stop func()) {
	if m.options.AfterFunc == nil {
		return func() {}
	}
	timer := m.options.AfterFunc(d, f)
	return func() { timer.Stop() }
}

// Flush returns when the file durably has everything that was applied before the call. A failure stops the machine
// permanently, because the content of the disk is unknown after a failed write or sync. Raft's log still has everything
// that the file lacks.
func (m *Machine) Flush() error {
	m.flush.Lock()
	defer m.flush.Unlock()
	if err := m.Failure(); err != nil {
		return err
	}
	file, p, err := m.seal()
	if err != nil || p == nil {
		return err
	}
	stop := m.watchDisk(m.options.Stall * time.Duration(1+p.bytes/m.options.FlushBytes))
	err = guard(m.path, func() error { return file.Update(p.write) })
	stop()
	if err != nil {
		m.stop(fmt.Errorf("write %w", err))
	}
	return m.flushed(p)
}

// watchDisk stops the machine if a write takes too long.
func (m *Machine) watchDisk(patience time.Duration) (stop func()) {
	return m.after(patience, func() {
		m.stalled.Store(true)
		m.stop(fmt.Errorf("write %s: the disk has not answered for %s", m.path, patience))
	})
}

// seal takes the applied changes for the file; nil: none.
func (m *Machine) seal() (*file, *pending, error) {
	m.applying.Lock() // so that it has only complete batches
	defer m.applying.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil {
		return nil, nil, errClosed()
	}
	p := m.growing
	if !p.dirty {
		return nil, nil, nil
	}
	m.flushing, m.growing = p, newPending(m.position)
	return m.file, p, nil
}

// flushed removes the flushed changes from memory. After a failure they stay, so that reads continue.
func (m *Machine) flushed(p *pending) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure != nil {
		return m.failure
	}
	m.flushing = nil
	m.durableBefore, m.durable = m.durable, p.position
	close(m.room)
	m.room = make(chan struct{})
	return nil
}

// awaitRoom waits while too much is in memory. So a slow disk slows down Apply instead of filling the memory.
func (m *Machine) awaitRoom() error {
	for {
		m.mu.RLock()
		size, room, err := m.growing.bytes, m.room, m.failure
		if m.flushing != nil {
			size += m.flushing.bytes
		}
		m.mu.RUnlock()
		if err != nil || size < m.options.PendingBytes {
			return err
		}
		signal(m.urgent)
		select {
		case <-room:
		case <-m.failed:
		case <-m.closing:
			return errClosed()
		}
	}
}

// stop permanently ends Apply and Flush. Only the first reason is stored.
func (m *Machine) stop(err error) {
	m.mu.Lock()
	first := m.failure == nil
	if first {
		m.failure = err
		close(m.failed)
	}
	m.mu.Unlock()
	if first && m.options.Failed != nil {
		m.options.Failed(err)
	}
}

// Durable returns the position of the file, and its position before the latest flush, to which a damaged page can reset
// it. The latter is zero before the second flush since the file was opened.
func (m *Machine) Durable() (now, before Position) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.durable, m.durableBefore
}

// Pending returns the approximate size in bytes of the applied changes that are not in the file yet.
func (m *Machine) Pending() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	total := 0
	for _, p := range []*pending{m.growing, m.flushing} {
		if p != nil {
			p.mu.RLock()
			total += p.bytes
			p.mu.RUnlock()
		}
	}
	return total
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func errClosed() error { return core.Errorf(core.CodeUnavailable, "the store is closed") }
