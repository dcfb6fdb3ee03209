package shortcut

import (
	"crypto/rand"
	"errors"
	"io"
	"net"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/plugins/traffic/proxy/socket"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

const openOutlet = "127.75.0.1:7"

// listen takes a name that no relay of this machine has.
func listen(t *testing.T) *net.UnixListener {
	name = &net.UnixAddr{Net: "unix", Name: "@" + rand.Text()}
	listener, err := Listen()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// serve hands each stream to openOutlet to a function.
func serve(listener *net.UnixListener, handle func(*socket.Unix)) {
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		if stream, err := Accept(conn, func(port uint16) bool { return port == 7 }); err == nil {
			handle(stream)
			_ = stream.Close()
		}
	}
}

func TestClosedStreamIsNotHalfClosed(t *testing.T) {
	go serve(listen(t), func(relay *socket.Unix) {
		_, _ = io.WriteString(relay, "answer")
		_ = relay.CloseWrite()
		_, _ = relay.Read(make([]byte, 1))
	})
	var conn *Conn
	waittest.For(t, "a greeting in time", func() (err error) {
		conn, err = Dial(openOutlet)
		return err
	})
	defer func() { _ = conn.Close() }()

	if got, err := io.ReadAll(conn); string(got) != "answer" || err != nil {
		t.Fatalf("a half-closed stream gives %q, %v", got, err)
	}
	if _, err := conn.Write([]byte{0}); err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "the closed stream gives an error", func() bool {
		_, err := io.ReadAll(conn)
		return errors.Is(err, unix.EPIPE)
	})
}

func TestOnlyOpenOutletsAreReached(t *testing.T) {
	go serve(listen(t), func(*socket.Unix) {})
	for _, address := range []string{"127.75.0.1:8", "127.0.0.1:7", "localhost:7"} {
		if _, err := Dial(address); err == nil {
			t.Errorf("%s has a shortcut", address)
		}
	}
}

func TestSocketOfAnotherUserGetsNothing(t *testing.T) {
	need.Root(t)
	runtime.LockOSThread() // only this thread changes its user, and it ends with the test
	become := func(user uintptr) {
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 0, user, 0); errno != 0 {
			t.Fatal(errno)
		}
	}

	become(65534)
	listen(t)
	become(0)
	if _, err := Dial(openOutlet); !errors.Is(err, errOtherUser) {
		t.Errorf("Dial returns %v", err)
	}
}
