package names

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	// ttl is for how many seconds a client may keep an answer.
	ttl = 60
	// maxForwards limits the questions of one set that wait for upstream resolvers.
	maxForwards = 256
	// forwardTimeout is shared by all upstream resolvers. Docker waits so long for an answer.
	forwardTimeout = 4 * time.Second
)

// SystemResolvers returns the resolvers of this machine. It reads them each time, because DHCP and VPNs change them.
func SystemResolvers() (addresses []string) {
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil || len(config.Servers) == 0 {
		return []string{"127.0.0.1:53"} // the default of resolv.conf(5)
	}

	for _, server := range config.Servers {
		addresses = append(addresses, net.JoinHostPort(server, config.Port))
	}
	return addresses
}

// ServeDNS implements dns.Handler.
func (p *port) ServeDNS(w dns.ResponseWriter, question *dns.Msg) {
	set := p.set.Load()
	client, _ := netip.ParseAddrPort(w.RemoteAddr().String()) // of an IP socket
	if isAdmitted, _ := p.server.guard.Admits(set.Listen.Addr(), client.Addr(), []string{set.Bridge}); !isAdmitted {
		_ = w.Close() // even a refusal could be aimed at a forged address
		return
	}

	answer := set.answer(question, client.Addr())
	if answer == nil {
		answer = p.forward(question, w.RemoteAddr().Network())
	}
	_ = w.WriteMsg(answer) // the client asks again
}

// answer returns nil if the question is about a name that the set does not have.
func (s *Set) answer(question *dns.Msg, client netip.Addr) *dns.Msg {
	if question.Opcode != dns.OpcodeQuery || len(question.Question) != 1 {
		return new(dns.Msg).SetRcode(question, dns.RcodeRefused)
	}

	asked := question.Question[0]
	name := strings.ToLower(strings.TrimSuffix(asked.Name, "."))
	address, isKnown := s.Hosts[name]
	if !isKnown && !slices.Contains(s.Own, name) {
		return nil
	}
	if !isKnown {
		address = client
	}

	// Other types get no record. With NXDOMAIN for AAAA, musl and nginx would discard the address.
	answer := new(dns.Msg).SetReply(question)
	answer.Authoritative, answer.RecursionAvailable = true, true
	if asked.Qtype == dns.TypeA || asked.Qtype == dns.TypeANY {
		answer.Answer = []dns.RR{&dns.A{
			Hdr: dns.RR_Header{Name: asked.Name, Rrtype: dns.TypeA, Class: dns.ClassINET, Ttl: ttl}, A: address.AsSlice(),
		}}
	}
	return answer
}

// forward returns the answer of the first upstream resolver that gives one.
func (p *port) forward(question *dns.Msg, network string) *dns.Msg {
	failure := new(dns.Msg).SetRcode(question, dns.RcodeServerFailure)
	select {
	case p.forwards <- struct{}{}:
		defer func() { <-p.forwards }()
	default:
		return failure
	}

	upstreams := p.server.upstreams()
	for _, upstream := range upstreams {
		client := dns.Client{Net: network, Timeout: forwardTimeout / time.Duration(len(upstreams))}
		answer, _, err := client.Exchange(question, upstream)
		if err != nil {
			continue
		}

		if answer.Rcode != dns.RcodeServerFailure && answer.Rcode != dns.RcodeRefused {
			answer.Compress = true // otherwise it could outgrow the client's buffer
			return answer
		}
	}
	return failure
}
