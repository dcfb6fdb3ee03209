package need

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// ClosedPort returns a loopback address that refuses connections until the test ends. Its socket is bound but does not
// listen, so no other program can get the port.
func ClosedPort(t testing.TB) string {
	t.Helper()
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(socket) })
	if err := unix.Bind(socket, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(socket)
	address, ok := bound.(*unix.SockaddrInet4)
	if !ok {
		t.Fatalf("the socket has the address %v: %v", bound, err)
	}
	return fmt.Sprintf("127.0.0.1:%d", address.Port)
}
