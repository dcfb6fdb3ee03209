package names

import (
	"net"
	"net/netip"
	"testing"

	"github.com/miekg/dns"

	"github.com/instarhq/instar/sdk/kit/waittest"
)

func serve(t *testing.T, upstreams []string, sets ...Set) *Server {
	t.Helper()
	s := NewServer(func() []string { return upstreams }, func() {})
	s.Serve(sets)
	t.Cleanup(func() { s.Serve(nil) })
	return s
}

func newSet(t *testing.T, name, address string) Set {
	t.Helper()
	free, err := net.Listen("tcp", "127.53.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = free.Close() }()
	return Set{
		Listen: netip.MustParseAddrPort(free.Addr().String()),
		Hosts:  map[string]netip.Addr{name: netip.MustParseAddr(address)}, Own: []string{"web"},
	}
}

// want asks over UDP and TCP for an address, or else for the code of the answer.
func want(t *testing.T, set Set, name string, kind uint16, result string) {
	t.Helper()
	for _, network := range []string{"udp", "tcp"} {
		answer, _, err := (&dns.Client{Net: network, Timeout: 10 * forwardTimeout}).
			Exchange(new(dns.Msg).SetQuestion(name+".", kind), set.Listen.String())
		if err != nil {
			t.Fatalf("%s over %s: %v", name, network, err)
		}

		got := dns.RcodeToString[answer.Rcode]
		if len(answer.Answer) > 0 {
			got = dns.Field(answer.Answer[0], 1)
		}
		if got != result {
			t.Errorf("%s over %s is %s, want %s", name, network, got, result)
		}
	}
}

func TestAnswers(t *testing.T) {
	failing, outside := newSet(t, "other", "192.0.2.9"), newSet(t, "mail.test", "192.0.2.1")
	serve(t, nil, failing, outside)
	blue, green := newSet(t, "db", "240.76.0.1"), newSet(t, "db", "240.76.0.2")
	serve(t, []string{failing.Listen.String(), outside.Listen.String()}, blue, green)

	want(t, blue, "db", dns.TypeA, "240.76.0.1")
	want(t, green, "DB", dns.TypeA, "240.76.0.2")
	want(t, blue, "db", dns.TypeAAAA, "NOERROR")
	want(t, blue, "web", dns.TypeA, "127.0.0.1")
	want(t, blue, "mail.test", dns.TypeA, "192.0.2.1")
	want(t, blue, "unknown.test", dns.TypeA, "SERVFAIL")
}

func TestSuccessorListensBeforeItsPredecessorStops(t *testing.T) {
	set := newSet(t, "db", "240.76.0.1")
	old := serve(t, nil, set)
	if err := serve(t, nil, set).Err(); err != nil {
		t.Fatal(err)
	}

	old.Serve(nil)
	want(t, set, "db", dns.TypeA, "240.76.0.1")
}

func TestTakenPortIsReportedAndRetried(t *testing.T) {
	set := newSet(t, "db", "240.76.0.1")
	other, err := net.ListenPacket("udp", set.Listen.String())
	if err != nil {
		t.Fatal(err)
	}
	s := serve(t, nil, set)
	if s.Err() == nil {
		t.Error("no error")
	}

	_ = other.Close()
	waittest.For(t, "the port", s.Err)
	want(t, set, "db", dns.TypeA, "240.76.0.1")
}
