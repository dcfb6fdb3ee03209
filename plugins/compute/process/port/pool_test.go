package port_test

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/plugins/compute/process/port"
	"github.com/instarhq/instar/sdk"
)

func TestRange(t *testing.T) {
	r, err := port.ParseRange("20000 - 29999")
	if err != nil || r != (port.Range{First: 20000, Last: 29999}) || r.String() != "20000-29999" {
		t.Errorf("%v, %v", r, err)
	}
	for _, bad := range []string{"", "x", "20000", "0-5", "5-4", "1-65536", "1-2-3", "-1-5"} {
		if r, err := port.ParseRange(bad); err == nil {
			t.Errorf("%q is read as %v", bad, r)
		}
	}
	if _, overlap := (port.Range{First: 1, Last: 65535}).Overlap(); !overlap {
		t.Error("all ports do not overlap those for outgoing connections")
	}
}

// newPool returns a pool that ends with the test. The ranges of the tests are outside the default, from which the
// instances of other tests get their ports.
func newPool(t *testing.T) *port.Pool {
	t.Helper()
	p := port.NewPool()
	t.Cleanup(p.Close)
	return p
}

// listen opens a listener on a free port and returns the port's number.
func listen(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

// A port belongs to only one instance, even with concurrent calls. After its release it can be used again.
func TestPool(t *testing.T) {
	p := newPool(t)
	p.SetRange(port.Range{First: 30000, Last: 30149}, 12345)
	var group sync.WaitGroup
	var mu sync.Mutex
	owners := map[int]string{}
	for n := range 50 {
		owner := string(rune('A' + n))
		group.Go(func() {
			got, err := p.Take(owner, []sdk.Port{{Name: "a"}, {Name: "b"}})
			if err != nil {
				t.Errorf("Take: %v", err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, number := range got {
				if other := owners[number]; other != "" || number < 30000 || number > 30149 {
					t.Errorf("%d is given to %s and %s", number, other, owner)
				}
				owners[number] = owner
			}
		})
	}
	group.Wait()
	for number, owner := range owners {
		p.Release("somebody else", map[string]int{"a": number})
		_, err := p.Take("x", []sdk.Port{{Name: "a", Number: number}})
		if sdk.CodeOf(err) != sdk.CodeConflict || !strings.Contains(err.Error(), owner) ||
			!strings.HasPrefix(err.Error(), "port.a: ") {
			t.Errorf("a port of %s: %v", owner, err)
		}
		p.Release(owner, map[string]int{"a": number})
		if _, err := p.Take("x", []sdk.Port{{Name: "a", Number: number}}); err != nil {
			t.Errorf("a port that was released: %v", err)
		}
		break
	}
}

func TestPoolRefuses(t *testing.T) {
	p := newPool(t)
	busy := listen(t)
	p.SetRange(port.Range{First: busy, Last: busy}, 0)
	_, err := p.Take("x", []sdk.Port{{Name: "web"}})
	if sdk.CodeOf(err) != sdk.CodeUnavailable || !strings.Contains(err.Error(), "port_range") {
		t.Errorf("a range without a free port: %v", err)
	}
	for number, code := range map[int]sdk.Code{
		busy: sdk.CodeConflict, -1: sdk.CodeInvalidConfig, 65536: sdk.CodeInvalidConfig,
	} {
		_, err := p.Take("x", []sdk.Port{{Name: "ok", Number: 0}, {Name: "web", Number: number}}[1:])
		if sdk.CodeOf(err) != code || !strings.HasPrefix(err.Error(), "port.web: ") {
			t.Errorf("port %d: %v, want %s", number, err, code)
		}
	}
	p.SetRange(port.Range{First: 30150, Last: 30153}, 0)
	if _, err := p.Take("x", []sdk.Port{{Name: "a"}, {Name: "b"}, {Name: "c", Number: busy}}); err == nil {
		t.Error("a port in use was given")
	}
	if _, err := p.Take("x", []sdk.Port{{Name: "a"}, {Name: "a"}}); sdk.CodeOf(err) != sdk.CodeInvalidConfig {
		t.Errorf("one name twice: %v", err)
	}
	// The ports of refused calls are free again.
	if _, err := p.Take("x", []sdk.Port{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}}); err != nil {
		t.Errorf("Take: %v", err)
	}
}

// Ports of instances from before a restart of the driver are not assigned again.
func TestRestore(t *testing.T) {
	p := newPool(t)
	p.SetRange(port.Range{First: 30160, Last: 30162}, 1)
	p.Restore("old", map[string]int{"a": 30161})
	for range 2 {
		got, err := p.Take("x", []sdk.Port{{Name: "a"}})
		if err != nil || got["a"] == 30161 {
			t.Errorf("got %v, %v", got, err)
		}
	}
	if _, err := p.Take("x", []sdk.Port{{Name: "a"}}); sdk.CodeOf(err) != sdk.CodeUnavailable {
		t.Errorf("a fourth port of three: %v", err)
	}
}

// Two targets on one machine do not assign the same port, although no instance listens on it yet.
func TestPoolsOfOneMachine(t *testing.T) {
	one, two, within := newPool(t), newPool(t), port.Range{First: 30170, Last: 30171}
	one.SetRange(within, 0)
	two.SetRange(within, 0)
	take := func(p *port.Pool, owner string, want int) {
		t.Helper()
		if got, err := p.Take(owner, []sdk.Port{{Name: "a"}}); got["a"] != want {
			t.Fatalf("%s gets %v, %v; want %d", owner, got, err, want)
		}
	}
	take(one, "a", 30170)
	take(two, "b", 30171)
	take(two, "none is left", 0)
	one.Release("a", map[string]int{"a": 30170})
	take(two, "c", 30170)
	two.Close()
	take(one, "d", 30171)
}
