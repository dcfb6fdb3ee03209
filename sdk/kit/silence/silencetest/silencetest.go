// Package silencetest has servers that hang or are slow. Their connections are in memory, so that a test with
// testing/synctest passes their limits at once.
package silencetest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// Peer serves one connection. It returns at the latest when the client closes the connection.
type Peer func(net.Conn)

// Mute returns a peer that reads everything, and never answers.
func Mute() Peer {
	return func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) }
}

// Stalling returns a peer of HTTP that sends its header, and stops after the beginning of its body.
func Stalling(contentType, beginning string) Peer {
	return func(conn net.Conn) {
		if sendHeader(conn, contentType, len(beginning)+1000) {
			_, _ = io.WriteString(conn, beginning)
			Mute()(conn)
		}
	}
}

// Hanging returns Mute and Stalling by name, for a table of cases.
func Hanging(contentType, beginning string) map[string]Peer {
	return map[string]Peer{"mute": Mute(), "stalling": Stalling(contentType, beginning)}
}

// Slow returns a peer of HTTP that pauses before each byte of its body.
func Slow(contentType, body string, pause time.Duration) Peer {
	return func(conn net.Conn) {
		if !sendHeader(conn, contentType, len(body)) {
			return
		}
		for i := range len(body) {
			<-time.After(pause)
			if _, err := io.WriteString(conn, body[i:i+1]); err != nil {
				return
			}
		}
	}
}

// sendHeader reads a request, and reports whether it has begun the answer.
func sendHeader(conn net.Conn, contentType string, length int) bool {
	request, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return false
	}
	_, _ = io.Copy(io.Discard, request.Body)

	_, err = fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n",
		contentType, length)
	return err == nil
}

// Dial connects to the peer in memory, whatever the address is.
func (p Peer) Dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	go p.serve(far)
	return near, nil
}

func (p Peer) serve(conn net.Conn) {
	p(conn)
	_ = conn.Close() // the client reports what it misses
}

// Transport returns a transport that sends all requests to the peer. It does not encrypt those for https.
func (p Peer) Transport() *http.Transport {
	return &http.Transport{DialContext: p.Dial, DialTLSContext: p.Dial}
}

// T is the part of testing.TB that peers need.
type T interface {
	Cleanup(func())
	Fatalf(format string, args ...any)
}

// SetDefault makes Transport the http.DefaultTransport until the test ends. That test must not be parallel.
func (p Peer) SetDefault(t T) {
	before := http.DefaultTransport
	http.DefaultTransport = p.Transport()
	t.Cleanup(func() { http.DefaultTransport = before })
}

// Listen serves a real socket until the test ends, and returns its address. It is for clients whose connections a test
// cannot replace.
func (p Peer) Listen(t T, network, address string) string {
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	listener, err := new(net.ListenConfig).Listen(ctx, network, address)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
			go p.serve(conn)
		}
	}()
	return listener.Addr().String()
}
