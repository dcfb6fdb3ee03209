package keepalived

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
)

// A data plane that hangs is noticed after 0.9 s at most. The move then takes 0.85 s.
const (
	probeEvery    = 200 * time.Millisecond
	probeTimeout  = 350 * time.Millisecond
	probeAttempts = 2
)

// probeAll returns an error if a data plane does not work.
func probeAll(ctx context.Context, probes []vrrp.Probe) error {
	for _, p := range probes {
		var err error
		for range probeAttempts {
			err = probe(ctx, p)
			if err == nil {
				break
			}
		}
		if err != nil {
			return fmt.Errorf("the listener on port %d does not answer: %w", p.Address.Port(), err)
		}
	}
	return nil
}

// probe checks a listener without reaching an instance, which would count as a request and wake a sleeping service.
func probe(ctx context.Context, p vrrp.Probe) error {
	if !p.HTTP {
		if hasListener("/proc/net/tcp6", p.Address.Port()) || hasListener("/proc/net/tcp", p.Address.Port()) {
			return nil
		}
		return errors.New("no program listens")
	}
	deadline := time.Now().Add(probeTimeout)
	conn, err := (&net.Dialer{Deadline: deadline}).DialContext(ctx, "tcp", p.Address.String())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the result is known
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	// This is neither HTTP nor TLS, so the proxy itself answers 400 or closes the connection. Both show that it works.
	_, err = conn.Write([]byte("? not a request\r\n\r\n"))
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return os.ErrDeadlineExceeded
	}
	return nil
}

// hasListener searches a table of sockets of the kernel. Listeners come first, so it does not read the connections.
func hasListener(table string, port uint16) bool {
	const listening = "0A"
	file, err := os.Open(table)
	if err != nil {
		return false // a kernel without IPv6
	}
	defer func() { _ = file.Close() }() // only read
	lines := bufio.NewScanner(file)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || fields[3] != listening {
			break
		}
		if strings.HasSuffix(fields[1], fmt.Sprintf(":%04X", port)) {
			return true
		}
	}
	return false
}
