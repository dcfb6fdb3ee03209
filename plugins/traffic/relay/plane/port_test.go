package plane

import (
	"net/netip"
	"os"
	"runtime"
	"syscall"
	"testing"

	"github.com/instarhq/instar/e2e/lib/need"
)

func TestReserveFindsEachFreePortOfTheMachineOnce(t *testing.T) {
	need.Root(t)
	for _, c := range []struct {
		name, all, reserved string
		first, last         uint16
	}{
		{"most parts are full", "32768 60999", "32768-49999,50200-60999", 50000, 50199},
		{"another range", "2000 2199", "\n", 2000, 2199},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterNewNetwork(t, map[string]string{"ip_local_port_range": c.all, "ip_local_reserved_ports": c.reserved})
			seen := map[uint16]bool{}
			for range c.last - c.first + 1 {
				socket, address, err := reserve(netip.AddrPort{})
				port := address.Port()
				if err != nil || seen[port] || port < c.first || port > c.last {
					t.Fatalf("after %d ports: %s, %v", len(seen), address, err)
				}
				t.Cleanup(func() { _ = socket.Close() })
				seen[port] = true
			}
			if _, address, err := reserve(netip.AddrPort{}); err == nil {
				t.Errorf("all ports are taken, but it has reserved %s", address)
			}
		})
	}
}

// enterNewNetwork moves the goroutine of a test into a network namespace with some settings of IPv4.
func enterNewNetwork(t *testing.T, settings map[string]string) {
	t.Helper()
	runtime.LockOSThread() // the thread ends with the goroutine
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	settings["ip_nonlocal_bind"] = "1" // its loopback device is down
	for name, value := range settings {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
