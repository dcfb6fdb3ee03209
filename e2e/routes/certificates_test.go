package routes

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// TestCertificatesRenewThemselves has an authority ask one traffic node after the other, while customers come and the
// leader is killed during an order.
func TestCertificatesRenewThemselves(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var ca *authority
	m, ctx := harness.NewMembersOf(t, harness.Built.Bin, func(o *node.ClusterOptions) {
		ca = newAuthority(t, o.Host(4))
		targets := o.NodeConfig
		o.NodeConfig = func(i int) string { return targets(i) + ca.block() }
	})
	ca.start(ctx, func(command []string) []string { return m.Hosts.Wrap(4, command) }, m.Dial)
	s := &secureShop{Members: m, T: t, ctx: ctx, dir: t.TempDir()}

	ca.resolve(ctx, m.Hosts.Address(2))
	s.deploy("shop")
	first := s.await("a certificate on every node", "", 0, 1, 2)
	customers := s.customers()

	ca.resolve(ctx, m.Hosts.Address(3))
	s.must(0, "certificate", "renew", "shop.example")
	second := s.await("a renewed certificate on every node", first, 0, 1, 2)

	// Other hosts get certificates while the authority refuses one, and the reason is the authority's text.
	s.begin("blocked")
	s.until("the authority's refusal", func() bool {
		out := s.must(1, "status")
		return strings.Contains(out, "no certificate for blocked.example yet: "+m.Hosts.Address(4)+":14000 says: ") &&
			strings.Contains(out, "olicy")
	})

	leader, err := m.Leader(ctx)
	harness.FailOn(t, err)
	ca.pause(true)
	other := (leader + 1) % 3
	orders := strings.Count(m.Nodes[leader].Log(100_000), "ordering a certificate: host=shop.example")
	s.must(other, "certificate", "renew", "shop.example")
	s.until("an order", func() bool {
		return strings.Count(m.Nodes[leader].Log(100_000), "ordering a certificate: host=shop.example") > orders
	})
	harness.FailOn(t, m.Nodes[leader].Kill())
	ca.pause(false)
	third := s.await("the next leader's certificate", second, other, (leader+2)%3)
	harness.FailOn(t, m.Nodes[leader].Start(ctx))
	harness.FailOn(t, m.Nodes[leader].AwaitReady(ctx))
	if now := s.await("the same certificate on every node", second, 0, 1, 2); now != third {
		t.Errorf("after a restart the certificate is %s, and was %s", now, third)
	}
	customers()
}

// TestCertificatesWithoutPort80 obtains and renews a certificate while the traffic nodes listen at port 443 only.
func TestCertificatesWithoutPort80(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	var ca *authority
	m, ctx := harness.NewMembersOf(t, harness.Built.Bin, func(o *node.ClusterOptions) {
		ca = newAuthority(t, o.Host(4))
		targets := o.NodeConfig
		o.NodeConfig = func(i int) string {
			return targets(i) + strings.Replace(ca.block(), "acme {\n", "acme {\n  challenge = \"tls-alpn-01\"\n", 1)
		}
	})
	ca.start(ctx, func(command []string) []string { return m.Hosts.Wrap(4, command) }, m.Dial)
	s := &secureShop{Members: m, T: t, ctx: ctx, dir: t.TempDir()}
	ca.resolve(ctx, m.Hosts.Address(2))
	s.deploy("shop")
	first := s.await("a certificate on every node", "", 0, 1, 2)
	customers := s.customers()
	ca.resolve(ctx, m.Hosts.Address(3))
	s.must(0, "certificate", "renew", "shop.example", "-wait")
	s.await("a renewed certificate on every node", first, 0, 1, 2)
	customers()
	if conn, err := m.Dial(ctx, "tcp", net.JoinHostPort(m.Hosts.Address(2), "80")); err == nil {
		_ = conn.Close() // nothing was sent
		t.Error("the nodes listen at port 80")
	}
}

// secureShop is services with certificates on three nodes.
type secureShop struct {
	*harness.Members
	*testing.T
	ctx context.Context
	dir string
}

func (s *secureShop) must(at int, args ...string) string {
	s.Helper()
	out, err := s.Nodes[at].CLI(s.ctx, args...)
	if err != nil {
		s.Fatalf("instar %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func (s *secureShop) file(name string) string {
	s.Helper()
	path := filepath.Join(s.dir, name+".hcl")
	harness.FailOn(s.T, os.WriteFile(path, []byte(fmt.Sprintf(`service %[1]q {
  count = 2
  artifact { source = %[2]q }
  compute "process" { command = ["./hello", "127.0.0.1:${port.http}"] }
  port "http" {}
  health "http" { timeout = "5s" }
  route %[1]q {
    listen = ":443"
    host   = "%[1]s.example"
    tls { acme = "ops@example.com" }
  }
  rollout { bake = "0s" }
}`, name, harness.Built.Hello)), 0o600))
	return path
}

func (s *secureShop) deploy(name string) { s.Helper(); s.must(0, "apply", "-yes", s.file(name)) }

// begin declares a service and does not wait for it.
func (s *secureShop) begin(name string) {
	s.Helper()
	s.must(0, "apply", "-yes", "-detach", s.file(name))
}

// until polls until the condition holds.
func (s *secureShop) until(what string, condition func() bool) {
	s.Helper()
	if err := waittest.Poll(s.Context(), harness.Patience, what, waittest.Check(condition)); err != nil {
		s.Fatalf("%v\n%s", err, s.must(0, "certificate", "list"))
	}
}

// await waits until nodes show the same certificate for the shop, and another one than before; it gives its serial
// number.
func (s *secureShop) await(what, before string, nodes ...int) string {
	s.Helper()
	var serial string
	s.until(what, func() bool {
		serial = ""
		for _, i := range nodes {
			conn, err := s.connect(s.ctx, i)
			if err != nil {
				return false
			}
			leaf := conn.ConnectionState().PeerCertificates[0]
			_ = conn.Close()
			harness.FailOn(s.T, leaf.VerifyHostname("shop.example"))
			now := leaf.SerialNumber.Text(16)
			if now == before || serial != "" && now != serial {
				return false
			}
			serial = now
		}
		return true
	})
	return serial
}

// connect shakes hands with a node's proxy.
func (s *secureShop) connect(ctx context.Context, i int) (*tls.Conn, error) {
	plain, err := s.Dial(ctx, "tcp", net.JoinHostPort(s.Hosts.Address(i+1), "443"))
	if err != nil {
		return nil, err
	}
	// the test authority is in no trust store
	conn := tls.Client(plain, &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true})
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = plain.Close()
		return nil, err
	}
	return conn, nil
}

// customers come to every node, over one connection that stays and over new ones, until the function that it returns is
// called. That fails the test if a request has failed, or a connection was closed.
func (s *secureShop) customers() (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var group sync.WaitGroup
	var requests atomic.Int64
	for i := range s.Nodes {
		for _, fresh := range []bool{false, true} {
			group.Go(func() {
				for ctx.Err() == nil {
					if err := s.visit(ctx, i, fresh, &requests); err != nil {
						s.Errorf("a request to %s (new connection: %t): %v", s.Names[i], fresh, err)
						return
					}
				}
			})
		}
	}
	return func() {
		s.Helper()
		cancel()
		group.Wait()
		s.Logf("%d requests", requests.Load())
	}
}

// visit sends requests over one connection: once, or until ctx ends. An http.Client may drop a sound connection on a
// busy machine.
func (s *secureShop) visit(ctx context.Context, i int, once bool, requests *atomic.Int64) error {
	conn, err := s.connect(s.ctx, i)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // all answers were read
	for in := bufio.NewReader(conn); ; {
		if err := conn.SetDeadline(time.Now().Add(harness.Patience)); err != nil {
			return err
		}
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n"); err != nil {
			return err
		}
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil {
			return err
		}
		if resp.StatusCode != http.StatusOK {
			return errors.New(resp.Status)
		}
		requests.Add(1)
		<-time.After(20 * time.Millisecond)
		if once || ctx.Err() != nil {
			return nil
		}
	}
}
