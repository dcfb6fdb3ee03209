package front

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// withH2Conn runs a test with a fake clock. The connection has no buffer, so each read of the client is one write.
func withH2Conn(t *testing.T, test func(t *testing.T, c *h2Conn, client net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		server, client := net.Pipe()
		c := newH2Conn(server)
		defer func() { _, _ = c.Close(), client.Close() }()
		test(t, c, client)
	})
}

func writeFrames(t *testing.T, c *h2Conn, frames ...string) {
	t.Helper()
	for _, frame := range frames {
		if _, err := io.WriteString(c, frame); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
}

func TestWaitingFramesShareOneWrite(t *testing.T) {
	withH2Conn(t, func(t *testing.T, c *h2Conn, client net.Conn) {
		began := time.Now()
		writeFrames(t, c, "a", "b", "c", "d")

		buf := make([]byte, 10)
		for _, want := range []string{"a", "bcd"} {
			if n, err := client.Read(buf); string(buf[:n]) != want {
				t.Errorf("read %q, want %q: %v", buf[:n], want, err)
			}
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the frames waited for %v", waited)
		}
	})
}

func TestCloseSendsWrittenFrames(t *testing.T) {
	withH2Conn(t, func(t *testing.T, c *h2Conn, client net.Conn) {
		writeFrames(t, c, "a", "b")
		_ = c.Close()

		if _, err := c.Write([]byte("c")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Write after Close: %v", err)
		}
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("Read after Close has succeeded")
		}

		<-time.After(stallTimeout - time.Second)
		if got, err := io.ReadAll(client); string(got) != "ab" || err != nil {
			t.Errorf("read %q: %v", got, err)
		}
	})
}

func TestStalledClientIsDisconnected(t *testing.T) {
	withH2Conn(t, func(t *testing.T, c *h2Conn, client net.Conn) {
		began := time.Now()
		writeFrames(t, c, "a", string(make([]byte, fullBatch)))
		_ = c.SetWriteDeadline(time.Time{}) // as net/http does after each write

		_, err := c.Write([]byte("b"))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != stallTimeout {
			t.Errorf("Write to a full batch, after %v: %v", time.Since(began), err)
		}
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the client reads: %v", err)
		}
	})
}

func TestSlowClientStaysConnected(t *testing.T) {
	withH2Conn(t, func(t *testing.T, c *h2Conn, client net.Conn) {
		writeFrames(t, c, string(make([]byte, 3*maxRecord)))

		for range 3 {
			<-time.After(stallTimeout - time.Second)
			if _, err := io.ReadFull(client, make([]byte, maxRecord)); err != nil {
				t.Fatal(err)
			}
		}
	})
}
