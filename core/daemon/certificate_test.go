package daemon_test

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/soak"
)

// certificate returns the certificate that the node uses.
func (m *member) certificate() *x509.Certificate {
	m.Helper()
	data, err := os.ReadFile(filepath.Join(m.path, "identity", "node.crt"))
	if err != nil {
		m.Fatal(err)
	}
	block, _ := pem.Decode(data)
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		m.Fatal(err)
	}
	return certificate
}

func (m *member) serial() string { return m.certificate().SerialNumber.String() }

func (m *member) authorities() int {
	m.Helper()
	data, err := os.ReadFile(filepath.Join(m.path, "identity", "ca.crt"))
	if err != nil {
		m.Fatal(err)
	}
	return strings.Count(string(data), "BEGIN CERTIFICATE")
}

// A node gets a new certificate at once when the address of its API changes, and on request.
func TestCertificateFollowsTheAddress(t *testing.T) {
	t.Parallel()
	all := found(t, 1, 0)
	m := all[0]
	m.stop()
	m.address = "127.0.0.9:0"
	m.run()
	m.await("a certificate for the new address", func() bool {
		for _, ip := range m.certificate().IPAddresses {
			if ip.Equal(net.IPv4(127, 0, 0, 9)) {
				return true
			}
		}
		return false
	})
	m.ready()
	before := m.serial()
	if _, err := m.api().RenewCertificate(t.Context(), client.Write{}, "n1"); err != nil {
		t.Fatal(err)
	}
	m.await("another certificate", func() bool { return m.serial() != before })
	_, err := m.api().RenewCertificate(t.Context(), client.Write{}, "n7")
	wantCode(t, err, core.CodeNotFound)
}

// The CA is rotated while a member is disconnected, and the cluster continues all the time. The new CA signs when the
// member is back. The old CA is removed when no certificate of it is in use.
func TestRotationWaitsForAMemberThatIsAway(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	all := found(t, 3, 0)
	lead, rest := leader(all)
	away := rest[0]
	away.stop()
	old := lead.certificate().Issuer.SerialNumber
	if _, err := lead.api().RotateAuthority(t.Context(), client.Write{}); err != nil {
		t.Fatal(err)
	}
	_, err := lead.api().RotateAuthority(t.Context(), client.Write{})
	wantCode(t, err, core.CodeConflict)
	lead.await("the status names the member", func() bool {
		s, err := lead.api().ClusterStatus(t.Context())
		return err == nil && hasRisk(&s, "missing: "+away.name)
	})
	lead.write()
	if got := lead.certificate().Issuer.SerialNumber; got != old {
		t.Errorf("a CA signs that %s does not know", away.name)
	}
	away.run()
	lead.await("everybody is under the new CA alone", func() bool {
		for _, m := range all {
			if m.certificate().Issuer.SerialNumber == old || m.authorities() != 1 {
				return false
			}
		}
		return true
	})
	for _, m := range all {
		m.ready()
		m.write()
	}
	awaitVoters(lead, 3)
	late := newMember(t, "n4")
	late.run()
	late.join(all[0].token(core.JoinTokenRequest{Role: core.RoleWorker, Node: "n4"}))
}

func hasRisk(s *core.ClusterStatus, text string) bool {
	for _, r := range s.Risks {
		if strings.Contains(r.Message, text) {
			return true
		}
	}
	return false
}
