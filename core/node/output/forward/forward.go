// Package forward sends the output of instances to the journal or to a syslog server.
package forward

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// The queue holds the lines while the receiver is down.
	queueLines = 10_000
	queueBytes = 16 << 20
	// timeout limits a connection attempt, a write, and the delivery of the queue when the daemon stops.
	timeout = 2 * time.Second
)

// Receiver is where lines go.
type Receiver struct {
	Scheme  string // journal; or for syslog: unix, udp, tcp or tls
	Address string // the path of a socket, or HOST:PORT
	// Root is a file with the CA of a TLS server; empty: the system's.
	Root string
}

func (r *Receiver) isStream() bool { return r.Scheme == "tcp" || r.Scheme == "tls" }

func (r *Receiver) dial(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: timeout}
	switch r.Scheme {
	case "journal", "unix":
		return dialer.DialContext(ctx, "unixgram", r.Address)
	case "tcp", "udp":
		return dialer.DialContext(ctx, r.Scheme, r.Address)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if r.Root != "" {
		pem, err := os.ReadFile(r.Root)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM format", r.Root)
		}
	}
	return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, "tcp", r.Address)
}

// Forwarder sends lines to one receiver, in order.
type Forwarder struct {
	receiver *Receiver
	log      hclog.Logger
	conn     net.Conn // used only by Run

	queue   chan []byte
	queued  atomic.Int64 // bytes
	isDown  atomic.Bool
	dropped atomic.Int64
}

// New returns a forwarder. Call its Run once.
func New(receiver *Receiver, log hclog.Logger) *Forwarder {
	return &Forwarder{
		receiver: receiver, log: log.With("receiver", receiver.Address), queue: make(chan []byte, queueLines),
	}
}

// Send queues a line. If the queue is full, it waits for a receiver that works, and otherwise drops the line.
func (f *Forwarder) Send(service string, entry core.LogEntry) {
	message := f.receiver.encode(service, &entry)
	for {
		queue := f.queue
		if f.queued.Load() > queueBytes {
			queue = nil
		}
		select {
		case queue <- message:
			f.queued.Add(int64(len(message)))
			return
		default:
		}
		if f.isDown.Load() {
			f.dropped.Add(1)
			return
		}
		<-time.After(10 * time.Millisecond)
	}
}

// Run sends the queued lines until ctx ends, and then those that are left.
func (f *Forwarder) Run(ctx context.Context) error {
	defer f.disconnect()
	for ctx.Err() == nil {
		select {
		case message := <-f.queue:
			f.deliver(ctx, message)
			f.queued.Add(-int64(len(message)))
		case <-ctx.Done():
		}
	}
	f.isDown.Store(true)
	for end := time.Now().Add(timeout); len(f.queue) > 0 && time.Now().Before(end); {
		if f.write(ctx, <-f.queue) != nil {
			break
		}
	}
	return ctx.Err()
}

// deliver retries until the message is written. The first error is normal, because servers close idle connections.
func (f *Forwarder) deliver(ctx context.Context, message []byte) {
	pause := retry.Backoff{First: 10 * time.Millisecond, Most: 10 * time.Second}
	for attempt := 0; ; attempt++ {
		err := f.write(ctx, message)
		if err == nil {
			break
		}
		f.disconnect()
		if (attempt > 0 || os.IsTimeout(err)) && !f.isDown.Swap(true) {
			f.log.Warn("cannot forward the output of instances, retrying", "error", err)
		}
		if retry.Pause(ctx, pause.Next()) != nil {
			return
		}
	}
	// A server that hangs still accepts connections. It works again when it has taken the queue.
	if len(f.queue) == 0 && f.isDown.Swap(false) {
		f.log.Info("the output of instances is forwarded again", "dropped_lines", f.dropped.Swap(0))
	}
}

func (f *Forwarder) write(ctx context.Context, message []byte) error {
	if f.conn == nil {
		conn, err := f.receiver.dial(ctx)
		if err != nil {
			return err
		}
		f.conn = conn
		if f.receiver.isStream() {
			go closeAtEOF(conn)
		}
	}
	if err := f.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := f.conn.Write(message)
	if f.receiver.Scheme == "udp" && err != nil {
		_, err = f.conn.Write(message) // the error was about an earlier datagram
	}
	return err
}

// closeAtEOF makes the first write fail after the server has closed the connection. Otherwise that line would be lost.
func closeAtEOF(conn net.Conn) {
	_, _ = io.Copy(io.Discard, conn)
	_ = conn.Close()
}

func (f *Forwarder) disconnect() {
	if f.conn != nil {
		_ = f.conn.Close() // neither protocol confirms messages
		f.conn = nil
	}
}
