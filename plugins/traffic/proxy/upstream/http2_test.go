package upstream

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// slowReader is a connection whose reader does not run before the first request is written, as on a busy machine.
type slowReader struct {
	Socket
	resume chan struct{}
	once   sync.Once
	writes int
}

func (s *slowReader) Read(p []byte) (int, error) {
	<-s.resume
	return s.Socket.Read(p)
}

func (s *slowReader) Write(p []byte) (int, error) {
	s.writes++
	if s.writes > 1 { // the first write is the preface of HTTP/2
		defer s.release()
	}
	return s.Socket.Write(p)
}

func (s *slowReader) release() { s.once.Do(func() { close(s.resume) }) }

// TestHTTP2EndpointHasClosed sends a request after the endpoint has closed the connection, and before the translator
// has read that.
func TestHTTP2EndpointHasClosed(t *testing.T) {
	tcp, peer := connect(t)
	endpoint := &slowReader{Socket: tcp.Socket, resume: make(chan struct{})}
	defer endpoint.release()
	c, err := newHTTP2Conn(endpoint, peer.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if c.Stale() {
		t.Error("an open connection is stale")
	}
	if err := peer.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, tcp.Socket)
	if !c.Stale() {
		t.Error("the closed connection is not stale")
	}

	c.Begin()
	c.ReadUntil(time.Now().Add(time.Minute))
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	n, err := c.Read(make([]byte, 1))
	if n > 0 || !c.Undelivered(err) {
		t.Errorf("the request cannot be sent again: read %d bytes, %v", n, err)
	}
}

// awaitEnd waits until the kernel has received the end of the connection.
func awaitEnd(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := io.Copy(io.Discard, c); err != nil {
		t.Fatal(err)
	}
}
