// Package tunnel carries a TCP connection in a request of HTTP/1.1, which the header Upgrade turns into plain bytes.
package tunnel

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
)

// Check returns why a request cannot become a connection.
func Check(r *http.Request) error {
	if r.ProtoMajor == 1 && strings.EqualFold(r.Header.Get("Upgrade"), core.ForwardProtocol) {
		return nil
	}
	return core.Errorf(core.CodeInvalid, "a forwarded connection needs HTTP/1.1 and the header Upgrade: %s",
		core.ForwardProtocol).WithHint("a proxy in front of the API must pass that header on, as for a WebSocket")
}

// Accept answers a request that has passed Check, and returns its connection.
func Accept(w http.ResponseWriter) (io.ReadWriteCloser, error) {
	w.Header().Set("Connection", "Upgrade")
	w.Header().Set("Upgrade", core.ForwardProtocol)
	w.WriteHeader(http.StatusSwitchingProtocols)

	conn, buffer, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Time{}) // it fails only if the connection is closed
	return &accepted{conn, buffer.Reader}, nil
}

// accepted is a connection of which the server may have read the beginning.
type accepted struct {
	net.Conn
	buffered *bufio.Reader
}

// Read implements io.Reader.
func (a *accepted) Read(data []byte) (int, error) {
	if a.buffered.Buffered() > 0 {
		return a.buffered.Read(data)
	}
	return a.Conn.Read(data)
}

// CloseWrite tells the peer that nothing follows.
func (a *accepted) CloseWrite() error { return closeWrite(a.Conn) }

func closeWrite(conn io.Closer) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return conn.Close()
}

// Join copies in both directions until both have ended, one fails, or ctx ends. Then it closes both connections.
func Join(ctx context.Context, a, b io.ReadWriteCloser) {
	closeBoth := sync.OnceFunc(func() { _, _ = a.Close(), b.Close() }) // their peers learn of errors by that
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()

	// A client may end its request, and still wait for the answer.
	pass := func(to, from io.ReadWriteCloser) {
		if _, err := io.Copy(to, from); err != nil || closeWrite(to) != nil {
			closeBoth()
		}
	}
	var group sync.WaitGroup
	group.Go(func() { pass(a, b) })
	pass(b, a)
	group.Wait()
}
