// Package port assigns port numbers to instances.
package port

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Range is a range of port numbers, both ends included.
type Range struct{ First, Last int }

// ParseRange reads "FIRST-LAST".
func ParseRange(text string) (Range, error) {
	first, last, ok := strings.Cut(text, "-")
	a, errA := strconv.Atoi(strings.TrimSpace(first))
	b, errB := strconv.Atoi(strings.TrimSpace(last))
	if !ok || errA != nil || errB != nil || a < 1 || b > 65535 || a > b {
		return Range{}, fmt.Errorf("%q is not a valid range of ports (example: 20000-29999)", text)
	}
	return Range{First: a, Last: b}, nil
}

// Overlap returns the part of the range that the kernel also uses for outgoing connections. Such a port may be taken
// before the instance listens on it.
func (r Range) Overlap() (Range, bool) {
	data, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return Range{}, false
	}
	var kernel Range
	if _, err := fmt.Sscan(string(data), &kernel.First, &kernel.Last); err != nil {
		return Range{}, false
	}
	both := Range{First: max(r.First, kernel.First), Last: min(r.Last, kernel.Last)}
	return both, both.First <= both.Last
}

// String returns the range in the format of ParseRange.
func (r Range) String() string { return fmt.Sprintf("%d-%d", r.First, r.Last) }

// Pool has the ports of all instances.
type Pool struct {
	mu     sync.Mutex
	within Range
	next   int            // where the search for a free port starts
	owners map[int]string // by number
	// reserved has an abstract socket for each port that the pool has chosen. An instance needs a while to listen on its
	// port. Until then, only the name of this socket keeps other targets on the machine from choosing the port, too.
	reserved map[int]net.Listener
}

// NewPool returns a pool without owners.
func NewPool() *Pool { return &Pool{owners: map[int]string{}, reserved: map[int]net.Listener{}} }

// Close ends the reservations. The ports of running instances stay in use.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := range p.reserved {
		p.drop(n)
	}
}

// SetRange sets the range for new ports. Assigned ports do not change. seed determines where in the range the first
// search starts.
func (p *Pool) SetRange(r Range, seed int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r != p.within {
		p.within = r
		p.next = r.First + seed%(r.Last-r.First+1)
	}
}

// Restore adds the ports of an instance that an earlier driver process has assigned.
func (p *Pool) Restore(owner string, numbers map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range numbers {
		p.owners[n] = owner
	}
}

// Take assigns ports to an instance: the requested numbers, and free ones for ports without a number. It assigns all or
// none.
func (p *Pool) Take(owner string, ports []sdk.Port) (map[string]int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	taken := map[string]int{}
	for _, port := range ports {
		number, err := 0, sdk.InvalidConfig("port."+port.Name, "the port is declared twice")
		if _, twice := taken[port.Name]; !twice {
			number, err = p.take(port)
		}
		if err != nil {
			for _, n := range taken {
				p.drop(n)
			}
			return nil, err
		}
		taken[port.Name] = number
		p.owners[number] = owner
	}
	return taken, nil
}

func (p *Pool) take(port sdk.Port) (int, error) {
	if port.Number != 0 {
		return port.Number, p.claim("port."+port.Name, port.Number)
	}
	for range p.within.Last - p.within.First + 1 {
		n := p.next
		p.next++
		if p.next > p.within.Last {
			p.next = p.within.First
		}
		if p.owners[n] == "" && p.reserve(n) {
			return n, nil
		}
	}
	return 0, sdk.Unavailable(0, "no free port in %s for port %q; for a larger range, %s", p.within, port.Name,
		setting.InTarget("port_range", "FIRST-LAST"))
}

// reserve reports whether a port is free and no other pool has reserved it, and reserves it then.
func (p *Pool) reserve(number int) bool {
	socket, err := net.Listen("unix", "@instar-port-"+strconv.Itoa(number))
	if errors.Is(err, syscall.EADDRINUSE) {
		return false
	}
	if err == nil { // if a security module forbids such sockets, the port works without one
		p.reserved[number] = socket
	}
	if free(number) != nil {
		p.drop(number)
		return false
	}
	return true
}

// drop forgets the owner of a port, and ends its reservation.
func (p *Pool) drop(number int) {
	if socket := p.reserved[number]; socket != nil {
		_ = socket.Close() // it has no connections
	}
	delete(p.reserved, number)
	delete(p.owners, number)
}

// claim checks that a requested port is available.
func (p *Pool) claim(attribute string, number int) error {
	if number < 1 || number > 65535 {
		return sdk.InvalidConfig(attribute, "%d is not a valid port (example: 8080)", number)
	}
	if owner := p.owners[number]; owner != "" {
		return conflict(attribute, "port %d belongs to instance %s; without a number each instance gets its own",
			number, owner)
	}
	err := free(number)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return conflict(attribute, "port %d is in use by another program on this node", number)
	case errors.Is(err, syscall.EACCES):
		return sdk.InvalidConfig(attribute, "port %d is privileged: choose one above 1023, or none", number)
	}
	return err
}

func conflict(attribute, format string, args ...any) error {
	return &sdk.Error{Code: sdk.CodeConflict, Attribute: attribute, Message: fmt.Sprintf(format, args...)}
}

// free checks that no program listens on a port, on any address.
func free(number int) error {
	l, err := net.Listen("tcp", ":"+strconv.Itoa(number))
	if err != nil {
		return fmt.Errorf("try port %d: %w", number, err)
	}
	return l.Close()
}

// Release releases the ports of an instance.
func (p *Pool) Release(owner string, numbers map[string]int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, n := range numbers {
		if p.owners[n] == owner {
			p.drop(n)
		}
	}
}
