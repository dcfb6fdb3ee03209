package relay_test

import (
	"bytes"
	"crypto/tls"
	"net"
	"testing"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// uses reports whether a node's relay has a certificate of this CA.
func (a *authority) uses(n *node) bool {
	a.t.Helper()
	raw, err := net.DialTimeout("tcp", n.endpoint(plan.Inlet).Address, maxWait)
	if err != nil {
		a.t.Fatal(err)
	}
	defer func() { _ = raw.Close() }()
	conn := tls.Client(raw, configOf(a.t, n.identity))
	if err := conn.HandshakeContext(a.t.Context()); err != nil {
		return false // the files are just being replaced
	}
	return bytes.Equal(conn.ConnectionState().PeerCertificates[0].AuthorityKeyId, a.cert.SubjectKeyId)
}

// A restore creates a new CA, and the members join one after the other. Old and new connections must work all the time.
func TestChangeOfCA(t *testing.T) {
	p := newPair(t, newAuthority(t))
	client, server := p.connect(t)
	say(t, client, server, "before")
	restored := newAuthority(t)
	for _, n := range []*node{p.n1, p.n2} {
		restored.identify(n.identity, n.name)
		waittest.Until(t, n.name+" uses its new certificate", func() bool { return restored.uses(n) })
		for range 10 { // more than there are spare connections
			c, s := p.connect(t)
			say(t, c, s, "new")
		}
		say(t, client, server, "old")
		say(t, server, client, "old")
	}
}
