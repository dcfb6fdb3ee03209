package front

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"time"
)

const (
	// maxRecord is the most data in a TLS record. A client must take that much within stallTimeout.
	maxRecord = 16 << 10
	// fullBatch is the size of a batch from which on Write waits.
	fullBatch = 2 * maxRecord
)

var batches = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// h2Conn sends the frames of an HTTP/2 connection in batches. net/http flushes after nearly every frame, so the head
// and the body of each answer would cost a TLS record, a system call and a packet each. No frame waits for a timer.
type h2Conn struct {
	net.Conn

	mu      sync.Mutex
	changed sync.Cond
	batch   *bytes.Buffer // the next to be sent; nil: none
	err     error         // why Write takes no more
}

func newH2Conn(nc net.Conn) *h2Conn {
	c := &h2Conn{Conn: nc}
	c.changed.L = &c.mu
	go c.sendBatches()
	return c
}

// Write adds p to the next batch. If a batch cannot be sent, the connection is closed, and later calls fail.
func (c *h2Conn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && c.isFull() {
		c.changed.Wait()
	}
	if c.err != nil {
		return 0, c.err
	}

	if c.batch == nil {
		c.batch = batches.Get().(*bytes.Buffer)
		c.changed.Broadcast()
	}
	return c.batch.Write(p)
}

func (c *h2Conn) isFull() bool { return c.batch != nil && c.batch.Len() >= fullBatch }

// SetWriteDeadline does nothing, because data is sent after Write has returned. send sets the deadlines.
func (c *h2Conn) SetWriteDeadline(time.Time) error { return nil }

// Close ends reads and writes at once. The client stays connected until the written data is sent, so a process that
// drains waits for that.
func (c *h2Conn) Close() error {
	c.refuseWrites(net.ErrClosed)
	_ = c.SetReadDeadline(time.Unix(1, 0)) // fails only if it is closed already
	return nil
}

func (c *h2Conn) refuseWrites(reason error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = reason
	c.changed.Broadcast()
}

// sendBatches runs until the connection ends.
func (c *h2Conn) sendBatches() {
	defer func() { _ = c.Conn.Close() }()
	for batch := c.awaitBatch(); batch != nil; batch = c.awaitBatch() {
		if err := c.send(batch); err != nil {
			c.refuseWrites(err)
			return
		}
		batch.Reset()
		batches.Put(batch)
	}
}

// awaitBatch returns the next batch, or nil after the last one.
func (c *h2Conn) awaitBatch() *bytes.Buffer {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.batch == nil && c.err == nil {
		c.changed.Wait()
	}

	// Goroutines that are ready to run add their frames first.
	if !c.isFull() {
		c.mu.Unlock()
		runtime.Gosched()
		c.mu.Lock()
	}

	batch := c.batch
	c.batch = nil
	c.changed.Broadcast()
	return batch
}

func (c *h2Conn) send(batch *bytes.Buffer) error {
	for batch.Len() > 0 {
		_ = c.Conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // if it fails, so does the write
		if _, err := c.Conn.Write(batch.Next(maxRecord)); err != nil {
			return err
		}
	}
	return c.Conn.SetWriteDeadline(time.Time{}) // TLS also writes while it reads
}
