package acme

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/miekg/dns"
)

// The authority follows a CNAME at _acme-challenge, so the record belongs to its target.

// maxAliases is the length of the longest chain of CNAMEs.
const maxAliases = 8

// follow returns the place of a record at the end of its CNAMEs.
func (s *dnsSolver) follow(ctx context.Context, first challengeRecord) (challengeRecord, error) {
	record := first
	for range maxAliases {
		target := s.findAlias(ctx, &record, record.name)
		if target == "" || s.isWildcard(ctx, &record, target) {
			return record, nil
		}

		block, zone := s.authority.findDNS(strings.TrimSuffix(target, "."))
		if block == nil && first.Method == methodCommand {
			return record, nil // the program may follow it by itself
		}
		if block == nil {
			return record, fmt.Errorf("it is a CNAME of %s, which is in the zones of no dns block", target)
		}
		record.DNS, record.zone, record.name = block, zone, target
	}
	return record, fmt.Errorf("its CNAMEs form a loop, or are more than %d", maxAliases)
}

// isWildcard reports whether any other name would have the same CNAME. A record of its own then replaces that.
func (s *dnsSolver) isWildcard(ctx context.Context, r *challengeRecord, target string) bool {
	_, parent, _ := strings.Cut(r.name, ".")
	return s.findAlias(ctx, r, strings.ToLower(rand.Text())+"."+parent) == target
}

// findAlias returns the target of a name's CNAME. It is empty if there is none, or no server answers: a node may be
// unable to ask, and most names have none.
func (s *dnsSolver) findAlias(ctx context.Context, r *challengeRecord, name string) string {
	if r.Method == methodRFC2136 { // a node on premises may see other servers than the authority
		answer, err := r.askPrimary(ctx, name)
		if err == nil && answer.Authoritative {
			return targetIn(answer, name)
		}
	}

	for _, server := range s.resolvers {
		client := dns.Client{Timeout: 2 * time.Second}
		question := new(dns.Msg).SetQuestion(name, dns.TypeCNAME).SetEdns0(dns.DefaultMsgSize, false)
		answer, _, err := client.ExchangeContext(ctx, question, server)
		if err == nil && answer.Rcode != dns.RcodeServerFailure && answer.Rcode != dns.RcodeRefused {
			return targetIn(answer, name)
		}
	}
	return ""
}

func (r *challengeRecord) askPrimary(ctx context.Context, name string) (*dns.Msg, error) {
	key, err := readTSIGKey(r.KeyFile)
	if err != nil {
		return nil, err
	}
	return r.query(ctx, key, name, dns.TypeCNAME)
}

func targetIn(answer *dns.Msg, name string) string {
	for _, record := range answer.Answer {
		if alias, ok := record.(*dns.CNAME); ok && strings.EqualFold(alias.Hdr.Name, name) {
			return dns.CanonicalName(alias.Target)
		}
	}
	return ""
}

// systemResolvers returns the name servers of this machine, as host:port.
func systemResolvers() (servers []string) {
	config, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		return nil
	}
	for _, host := range config.Servers {
		servers = append(servers, net.JoinHostPort(host, config.Port))
	}
	return servers
}
