package socket_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
)

func connect(t *testing.T) (near, far *socket.Conn) {
	t.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()

	dialed, err := net.DialTCP("tcp", nil, ln.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dialed.Close() })

	accepted, err := ln.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = accepted.Close() })
	return socket.New(dialed), socket.New(accepted)
}

// plenty returns more data than the buffers of the kernel take.
func plenty(t *testing.T, from *socket.Conn) []byte {
	t.Helper()
	if err := from.SetWriteBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	data := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func TestLargeWriteArrivesWhole(t *testing.T) {
	near, far := connect(t)
	data := plenty(t, near)
	go func() {
		if n, err := near.Write(data); n != len(data) || err != nil {
			t.Errorf("wrote %d bytes: %v", n, err)
		}
		_ = near.CloseWrite()
	}()

	if got, err := io.ReadAll(far); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d bytes that are not the %d written: %v", len(got), len(data), err)
	}
}

// Whether a request may be sent again depends on this count.
func TestFailedWriteCountsSentBytes(t *testing.T) {
	near, far := connect(t)
	data := plenty(t, near)
	go func() {
		_, _ = far.Read(make([]byte, 1))
		_ = near.SetWriteDeadline(time.Unix(1, 0))
	}()

	n, err := near.Write(data)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Write: %v", err)
	}
	_ = near.CloseWrite()

	if rest, err := io.ReadAll(far); err != nil || !bytes.Equal(rest, data[1:n]) {
		t.Errorf("%d bytes were counted, and %d have arrived: %v", n, 1+len(rest), err)
	}
}

func TestErrorsAreThoseOfNet(t *testing.T) {
	for name, c := range map[string]struct {
		cause       func(near, far *socket.Conn) error
		read, write error
	}{
		"closed": {func(near, _ *socket.Conn) error { return near.Close() }, net.ErrClosed, net.ErrClosed},
		"deadline": {
			func(near, _ *socket.Conn) error { return near.SetDeadline(time.Unix(1, 0)) },
			os.ErrDeadlineExceeded, os.ErrDeadlineExceeded,
		},
		"reset": {
			func(_, far *socket.Conn) error { return errors.Join(far.SetLinger(0), far.Close()) },
			syscall.ECONNRESET, syscall.EPIPE,
		},
	} {
		t.Run(name, func(t *testing.T) {
			near, far := connect(t)
			if err := c.cause(near, far); err != nil {
				t.Fatal(err)
			}

			if n, err := near.Read(make([]byte, 1)); n != 0 || !errors.Is(err, c.read) {
				t.Errorf("Read: %d, %v", n, err)
			}

			_, err := near.Write([]byte("x"))
			_, want := near.TCPConn.Write([]byte("x"))
			if !errors.Is(err, c.write) || err.Error() != want.Error() {
				t.Errorf("Write: %v, want %v", err, want)
			}
		})
	}
}
