// Package forward sends the output of instances to the journal or to a syslog server.
package forward

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	journalSocket = "/run/systemd/journal/socket"
	// The queue holds the lines while the receiver is down.
	queueLines = 10_000
	queueBytes = 16 << 20
	// timeout limits a connection attempt, a write, and the delivery of the queue when the daemon stops.
	timeout = 2 * time.Second
)

// Receiver is where lines go.
type Receiver struct {
	scheme, address string
	// Root is a file with the CA of a TLS server; empty: the system's.
	Root string
}

// ParseReceiver reads an address such as "journal" or "tcp://logs.example.com:514".
func ParseReceiver(text string) (*Receiver, error) {
	if text == "journal" {
		return &Receiver{scheme: text, address: journalSocket}, nil
	}
	if u, err := url.Parse(text); err == nil && u.User == nil && u.RawQuery == "" {
		if (u.Scheme == "journal" || u.Scheme == "unix") && u.Host == "" && u.Path != "" {
			return &Receiver{scheme: u.Scheme, address: u.Path}, nil
		}
		usual, isKnown := map[string]string{"udp": "514", "tcp": "514", "tls": "6514"}[u.Scheme]
		port := cmp.Or(u.Port(), usual)
		if n, err := strconv.ParseUint(port, 10, 16); isKnown && err == nil && n > 0 && u.Hostname() != "" && u.Path == "" {
			return &Receiver{scheme: u.Scheme, address: net.JoinHostPort(u.Hostname(), port)}, nil
		}
	}
	return nil, fmt.Errorf(`%q is neither "journal" nor the address of a syslog server `+
		"(tls://HOST:PORT, tcp://HOST:PORT, udp://HOST:PORT or unix:///PATH)", text)
}

// HasTLS reports whether the connection is encrypted.
func (r *Receiver) HasTLS() bool { return r.scheme == "tls" }

func (r *Receiver) isStream() bool { return r.scheme == "tcp" || r.HasTLS() }

func (r *Receiver) dial(ctx context.Context) (net.Conn, error) {
	dialer := &net.Dialer{Timeout: timeout}
	switch r.scheme {
	case "journal", "unix":
		return dialer.DialContext(ctx, "unixgram", r.address)
	case "tcp", "udp":
		return dialer.DialContext(ctx, r.scheme, r.address)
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
	return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, "tcp", r.address)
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
		receiver: receiver, log: log.With("receiver", receiver.address), queue: make(chan []byte, queueLines),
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
	if f.receiver.scheme == "udp" && err != nil {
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
