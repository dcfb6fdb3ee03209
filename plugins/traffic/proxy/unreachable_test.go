package proxy_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/instarhq/instar/e2e/lib/lab"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// deaf is an address that neither takes nor refuses connections, like that of a machine that is off: the queue of its
// listener is full.
func deaf(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := unix.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprintf("127.0.0.1:%d", name.(*unix.SockaddrInet4).Port)
	for range 8 {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		cancel()
		if err != nil {
			return address
		}
		t.Cleanup(func() { _ = c.Close() })
	}
	t.Fatal("the queue of a listener has no end")
	return ""
}

// With machines off, each costs one request a moment, and the others nothing.
func TestMachinesThatAreOff(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.apply(pool(1, deaf(t), deaf(t), backend(t, ok)))
		for range 50 {
			var resp *http.Response
			answered := make(chan error, 1)
			go func() {
				var err error
				resp, err = c.Post(r.url("/"), "text/plain", io.MultiReader())
				answered <- err
			}()
			waittest.Until(t, "the answer", func() bool {
				for _, e := range r.observe().Pools[0].Endpoints[:2] {
					if e.State == sdk.EndpointDown && e.InFlight > 0 {
						t.Fatalf("a second request tries %+v", e)
					}
				}
				return len(answered) > 0
			})

			err := <-answered
			if got := text(t, resp, err); got != "ok" {
				t.Fatalf("%s %q", resp.Status, got)
			}
		}
		for _, e := range r.observe().Pools[0].Endpoints[:2] {
			if e.State != sdk.EndpointDown || e.Requests != 0 {
				t.Errorf("observed %+v: want it down, and its attempt not counted", e)
			}
		}
	})
}

// A client with a short timeout must not hide that a machine is off.
func TestClientLeavesDuringADial(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		t.Parallel()
		r.apply(pool(1, deaf(t)))
		ctx, leave := context.WithCancel(t.Context())
		left := make(chan struct{})
		go func() {
			defer close(left)
			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, r.url("/"), nil)
			if resp, err := c.Do(req); err == nil {
				_ = resp.Body.Close()
			}
		}()
		waittest.Until(t, "the dial", func() bool { e := r.endpoint(); return e.InFlight+int(e.Requests) > 0 })
		leave()
		<-left

		waittest.Until(t, "the request is counted", func() bool { return r.observe().Unserved+r.endpoint().Errors > 0 })
		if e, unserved := r.endpoint(), r.observe().Unserved; e.State != sdk.EndpointDown || e.Errors != 1 || unserved != 0 {
			t.Errorf("observed %+v and %d unserved requests: want it down, with the one error", e, unserved)
		}
	})
}

// vanishEnv is set in the process that TestMachineVanishes starts in its own network namespace. It has the addresses of
// the instances.
const vanishEnv = "INSTAR_TEST_VANISH"

// A machine that disappears does not acknowledge data on its open connections. Requests that change nothing are
// repeated at another instance, and later requests go there immediately. The proxy runs on a host of its own, whose
// network has only the instances.
func TestMachineVanishes(t *testing.T) {
	if addresses := os.Getenv(vanishEnv); addresses != "" {
		beforeAndAfter(t, strings.Split(addresses, " "))
		return
	}
	need.Root(t)
	hosts, err := lab.New(t.Context(), 3)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := hosts.Close(); err != nil {
			t.Error(err)
		}
	})
	var addresses []string
	for i := 1; i <= 2; i++ {
		l, err := hosts.Listen(t.Context(), i, "tcp", ":8080")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: http.HandlerFunc(ok), ReadHeaderTimeout: parsePatience}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = server.Close() })
		addresses = append(addresses, hosts.Address(i)+":8080")
	}
	command := hosts.Wrap(3, []string{os.Args[0], "-test.run=^TestMachineVanishes$", "-test.timeout=5m"})
	child := exec.CommandContext(t.Context(), command[0], command[1:]...)
	child.Env = append(os.Environ(), vanishEnv+"="+strings.Join(addresses, " "))
	in, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewScanner(out)
	for said.Scan() {
		var err error
		switch said.Text() {
		case "unplug":
			err = hosts.Unplug(t.Context(), 1, true)
		case "plug":
			err = hosts.Unplug(t.Context(), 1, false)
		default:
			t.Log(said.Text())
			continue
		}
		if err != nil {
			t.Error(err)
		}
		if _, err := io.WriteString(in, "done\n"); err != nil {
			t.Error(err)
		}
	}
	if err := child.Wait(); err != nil {
		t.Errorf("on the proxy's host: %v", err)
	}
}

// beforeAndAfter sends requests before and after the first instance's machine vanishes, which it asks for on standard
// output.
func beforeAndAfter(t *testing.T, addresses []string) {
	in := bufio.NewReader(os.Stdin)
	ask := func(what string) {
		t.Helper()
		fmt.Println(what)
		if _, err := in.ReadString('\n'); err != nil {
			t.Fatal(err)
		}
	}
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.apply(pool(1, addresses...))
		get := func() {
			resp, err := c.Get(r.url("/"))
			if got := text(t, resp, err); got != "ok" {
				t.Errorf("%s %q", resp.Status, got)
			}
		}
		for range 4 {
			get()
		}
		ask("unplug")
		for range 10 {
			get()
		}
		if e := r.observe().Pools[0].Endpoints; e[0].State != sdk.EndpointDown || e[1].State != sdk.EndpointUp {
			t.Errorf("observed %+v", e)
		}
		ask("plug")
		waittest.Until(t, "the machine is back", func() bool { return r.endpoint().State == sdk.EndpointUp })
	})
}
