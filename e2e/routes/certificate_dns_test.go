package routes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

const (
	bindConfig = `include "%[1]s/tsig.key";
controls { };
options {
  directory "%[1]s"; pid-file none; session-keyfile none;
  listen-on { %[2]s; }; listen-on-v6 { none; };
  recursion no; notify no; dnssec-validation no;
};
zone "example" { type primary; file "zone"; update-policy { grant instar zonesub TXT; }; };
`
	bindZone = "$TTL 60\n@ SOA ns ops 1 60 60 60 60\n@ NS ns\nns A %s\nshop A %s\n_acme-challenge.b TXT other\n" +
		"*.apps.b CNAME front.invalid.\n_acme-challenge.alias.b CNAME alias.c\n" +
		"_acme-challenge.away.b CNAME elsewhere.invalid.\n"
	dnsHook = `[ "$1" = present ] && verb=add || verb=delete
printf 'server %[2]s\nupdate %%s %%s 60 TXT "%%s"\nsend\n' $verb "$2" "$3" | nsupdate -k %[1]s/tsig.key
`
	dnsBlocks = `acme {
  dns "rfc2136" {
    zones       = ["b.example"]
    server      = %[2]q
    key_file    = "%[1]s/tsig.key"
    propagation = "0s"
  }
  dns "rfc2136" {
    zones    = ["wrong.b.example"]
    server   = %[2]q
    key_file = "%[1]s/wrong.key"
  }
  dns "command" {
    zones       = ["c.example"]
    command     = ["sh", "%[1]s/hook"]
    propagation = "0s"
  }
`
)

// startBind runs a name server for the zone example on the authority's host. Only shop.example has an address.
func (s *secureShop) startBind() {
	server := s.Hosts.Address(4)
	files := map[string]string{
		"named.conf": fmt.Sprintf(bindConfig, s.dir, server), "hook": fmt.Sprintf(dnsHook, s.dir, server),
		"zone": fmt.Sprintf(bindZone, server, s.Hosts.Address(2)),
	}
	for _, name := range []string{"tsig.key", "wrong.key"} {
		key, err := exec.CommandContext(s.ctx, "tsig-keygen", "instar").Output()
		harness.FailOn(s.T, err)
		files[name] = string(key)
	}
	for name, text := range files {
		harness.FailOn(s.T, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	line := s.Hosts.Wrap(4, []string{"named", "-g", "-4", "-n", "1", "-c", filepath.Join(s.dir, "named.conf")})
	named := exec.CommandContext(s.ctx, line[0], line[1:]...)
	harness.FailOn(s.T, named.Start())
	s.Cleanup(func() {
		_ = named.Process.Kill()
		_ = named.Wait()
	})
	s.until("the name server", func() bool { return len(s.challengeRecords("b.example")) == 1 })
}

// challengeRecords returns the TXT records for the challenges of a host, or nil if the server does not answer.
func (s *secureShop) challengeRecords(host string) []dns.RR {
	conn, err := s.Dial(s.ctx, "tcp", s.Hosts.Address(4)+":53")
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	question := new(dns.Msg).SetQuestion("_acme-challenge."+host+".", dns.TypeTXT)
	answer, _, err := (&dns.Client{Timeout: harness.Patience}).ExchangeWithConn(question, &dns.Conn{Conn: conn})
	if err != nil {
		return nil
	}
	return answer.Answer
}

// TestCertificatesByDNS obtains certificates for hosts that the authority cannot reach, and one by HTTP behind a
// redirect.
func TestCertificatesByDNS(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	need.Program(t, "named")
	need.Program(t, "nsupdate")
	var ca *authority
	dir := t.TempDir()
	m, ctx := harness.NewMembersOf(t, harness.Built.Bin, func(o *node.ClusterOptions) {
		ca = newAuthority(t, o.Host(4))
		targets, block := o.NodeConfig, strings.Replace(ca.block(), "acme {\n", fmt.Sprintf(dnsBlocks, dir, o.Host(4)), 1)
		o.Voters, o.Workers, o.NodeConfig = 1, 1, func(i int) string { return targets(i) + block }
	})
	s := &secureShop{Members: m, T: t, ctx: ctx, dir: dir}
	s.startBind()
	ca.run(ctx, func(command []string) []string { return m.Hosts.Wrap(4, command) },
		"pebble", "-config", ca.file("pebble.json"), "-dnsserver", ca.address+":53")
	declare := func(name, settings string) string {
		return harness.DeclarationFile(t, harness.Greeter(name, fmt.Sprintf(`route %q {
  listen = ":443"
  %s
  tls {
    acme          = "ops@example.com"
    redirect_from = ":80"
  }
}`, name, settings)))
	}
	_, err := m.Nodes[0].API.SetSecret(ctx, client.Write{}, "users",
		core.NewSecretValue{Value: []byte(annsLine(t, "one")), Services: []string{"web"}})
	harness.FailOn(t, err)
	s.must(0, "apply", "-yes", declare("web", `hosts = ["b.example", "x.apps.b.example",
  "*.b.example", "*.c.example", "shop.example", "alias.b.example"]
basic_auth { secret = "users" }`))
	s.must(0, "certificate", "renew", "shop.example", "-wait")
	s.must(0, "certificate", "renew", "*.b.example", "-wait")

	worker := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // Pebble is in no trust store
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return m.Dial(ctx, network, net.JoinHostPort(m.Hosts.Address(2), port))
		},
	}}
	for _, host := range []string{"b.example", "x.apps.b.example", "x.b.example", "y.c.example", "shop.example"} {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+"/?a=1", http.NoBody)
		harness.FailOn(t, err)
		req.SetBasicAuth("ann", "one")
		res, err := worker.Do(req)
		harness.FailOn(t, err)
		_ = res.Body.Close()
		if res.StatusCode != http.StatusOK || res.Request.URL.String() != "https://"+host+"/?a=1" {
			t.Fatalf("%s ends at %s with %s", host, res.Request.URL, res.Status)
		}
		harness.FailOn(t, res.TLS.PeerCertificates[0].VerifyHostname(host))
	}
	left := append(s.challengeRecords("b.example"), s.challengeRecords("c.example")...)
	if len(left) != 1 || !strings.Contains(left[0].String(), "other") {
		t.Errorf("the zone has %v, want only the record that it had before", left)
	}

	// A new host below the wildcard orders nothing, follows its renewal, and gets its own certificate after its end.
	served := func() *x509.Certificate {
		res, err := worker.Get("https://branch.b.example/")
		harness.FailOn(t, err)
		_ = res.Body.Close()
		return res.TLS.PeerCertificates[0]
	}
	s.must(0, "apply", "-yes", declare("copy", `host = "branch.b.example"`))
	first := served()
	if list := s.must(0, "certificate", "list"); first.DNSNames[0] != "*.b.example" || strings.Contains(list, "branch.") {
		t.Errorf("the new host has a certificate for %q:\n%s", first.DNSNames, list)
	}
	s.must(0, "certificate", "renew", "*.b.example", "-wait")
	s.until("the renewed wildcard", func() bool { return !served().Equal(first) })
	s.must(0, "service", "delete", "-yes", "web")
	s.until("a certificate of its own", func() bool { return served().DNSNames[0] == "branch.b.example" })

	s.must(0, "apply", "-yes", "-detach", declare("bad", `hosts = ["wrong.b.example", "*.d.example", "away.b.example"]`))
	s.until("the reasons of the failures", func() bool {
		out := s.must(0, "status")
		return strings.Contains(out, "refuses the key instar. (BADSIG)") &&
			strings.Contains(out, "dns block for d.example") &&
			strings.Contains(out, "is a CNAME of elsewhere.invalid.")
	})
}
