package credentials_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
)

const cluster = "0123456789abcdef"

func newCA(t *testing.T, id string) *ca.CA {
	t.Helper()
	c, err := ca.New("prod", id, time.Now().Add(-2*ca.NodeLifetime)) // old enough to have signed what is expired
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// member makes a node's identity under an authority, signed at a time.
func member(t *testing.T, authority *ca.CA, node string, at time.Time) *credentials.Store {
	t.Helper()
	s := open(t, t.TempDir())
	install(t, s, authority, node, at)
	return s
}

func open(t *testing.T, dir string) *credentials.Store {
	t.Helper()
	s, err := credentials.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func install(t *testing.T, s *credentials.Store, authority *ca.CA, node string, at time.Time) {
	t.Helper()
	if err := s.Install(sign(t, s, authority, node, at), []string{authority.PEM()}); err != nil {
		t.Fatal(err)
	}
}

func sign(t *testing.T, s *credentials.Store, authority *ca.CA, node string, at time.Time) string {
	t.Helper()
	csr, err := s.Request(node, []string{"192.0.2.1:4747", "api.example.org", "0.0.0.0", ""})
	if err != nil {
		t.Fatal(err)
	}
	issued, err := authority.SignNode(csr, node, at)
	if err != nil {
		t.Fatal(err)
	}
	return issued.PEM
}

func serial(t *testing.T, s *credentials.Store) string {
	t.Helper()
	self, ok := s.Self()
	if !ok {
		t.Fatal("there is no certificate")
	}
	return self.Serial
}

func TestIdentityIsKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "identity")
	s := open(t, dir)
	if s.Installed() || s.Bundle() != nil || s.Leaf() != nil {
		t.Error("an empty directory has an identity")
	}
	if err := s.SetBundle(nil); core.CodeOf(err) != core.CodeUnavailable {
		t.Errorf("a bundle without a certificate: %v", err)
	}
	authority := newCA(t, cluster)
	changed := s.Changed()
	install(t, s, authority, "n1", time.Now())
	select {
	case <-changed:
	default:
		t.Error("the change is not reported")
	}
	again := open(t, dir)
	if serial(t, again) != serial(t, s) || strings.Join(again.Bundle(), "") != authority.PEM() {
		t.Error("another identity after a restart")
	}
	leaf := again.Leaf()
	for _, host := range []string{"n1", "localhost", "127.0.0.1", "192.0.2.1", "api.example.org"} {
		if err := leaf.VerifyHostname(host); err != nil {
			t.Errorf("the API cannot be reached as %s: %v", host, err)
		}
	}
	if len(leaf.IPAddresses) != 3 {
		t.Errorf("addresses %v", leaf.IPAddresses)
	}
	if info, err := os.Stat(filepath.Join(dir, "node.key")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the key file is %v, %v", info.Mode(), err)
	}
}

// After a crash during a renewal, the node has either the old or the new certificate.
func TestRenewalSurvivesACrash(t *testing.T) {
	authority := newCA(t, cluster)
	dir := t.TempDir()
	s := open(t, dir)
	install(t, s, authority, "n1", time.Now())
	before := serial(t, s)

	cert := sign(t, s, authority, "n1", time.Now()) // requested, and never installed
	if got := serial(t, open(t, dir)); got != before {
		t.Fatalf("serial %s after a request without an answer, want %s", got, before)
	}
	// The new certificate exists, and its key has not been renamed yet.
	if err := os.WriteFile(filepath.Join(dir, "node.crt"), []byte(cert), 0o644); err != nil {
		t.Fatal(err)
	}
	if got := serial(t, open(t, dir)); got == before {
		t.Fatal("the renewal was not completed")
	}
	if _, err := os.Stat(filepath.Join(dir, "node.key.next")); !os.IsNotExist(err) {
		t.Errorf("the next key is still there: %v", err)
	}
	if got := serial(t, open(t, dir)); got == before {
		t.Fatal("the renewal was lost again")
	}
}

func TestDamageIsRecognised(t *testing.T) {
	tests := map[string]struct {
		damage func(t *testing.T, dir string)
		code   core.Code
	}{
		"key cut off": {
			func(t *testing.T, dir string) { truncate(t, filepath.Join(dir, "node.key")) }, core.CodeCorrupt,
		},
		"cert cut off": {
			func(t *testing.T, dir string) { truncate(t, filepath.Join(dir, "node.crt")) }, core.CodeCorrupt,
		},
		"CA cut off":       {func(t *testing.T, dir string) { truncate(t, filepath.Join(dir, "ca.crt")) }, core.CodeCorrupt},
		"key for everyone": {func(t *testing.T, dir string) { chmod(t, filepath.Join(dir, "node.key")) }, core.CodeDenied},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			install(t, open(t, dir), newCA(t, cluster), "n1", time.Now())
			tt.damage(t, dir)
			if _, err := credentials.Open(dir); core.CodeOf(err) != tt.code {
				t.Errorf("opened, %v", err)
			}
		})
	}
}

func truncate(t *testing.T, path string) {
	t.Helper()
	if err := os.Truncate(path, 100); err != nil {
		t.Fatal(err)
	}
}

func chmod(t *testing.T, path string) {
	t.Helper()
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestInstallRefuses(t *testing.T) {
	authority, other := newCA(t, cluster), newCA(t, cluster)
	s := member(t, authority, "n1", time.Now())
	before := serial(t, s)
	stranger := member(t, authority, "n2", time.Now())
	tests := map[string]struct {
		cert   string
		bundle string
	}{
		"another's key":   {ca.Encode(stranger.Leaf()), authority.PEM()},
		"another CA":      {sign(t, s, authority, "n1", time.Now()), other.PEM()},
		"no CA":           {sign(t, s, authority, "n1", time.Now()), ""},
		"no certificate":  {"", authority.PEM()},
		"the CA's itself": {authority.PEM(), authority.PEM()},
	}
	for name, tt := range tests {
		if err := s.Install(tt.cert, []string{tt.bundle}); err == nil {
			t.Errorf("%s is installed", name)
		}
	}
	if err := s.SetBundle([]string{other.PEM()}); err == nil {
		t.Error("a bundle that the own certificate is not under is taken")
	}
	if serial(t, s) != before {
		t.Error("a refused certificate is used")
	}
}

func TestPeerIsChecked(t *testing.T) {
	authority := newCA(t, cluster)
	other := newCA(t, "fedcba9876543210")
	s := member(t, authority, "n1", time.Now())
	n2 := member(t, authority, "n2", time.Now())
	csr, err := n2.Request("n2", nil)
	if err != nil {
		t.Fatal(err)
	}
	issued, err := authority.SignClient(csr, "00112233445566aa", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	client := parse(t, issued.PEM)
	if id, err := s.VerifyClient(client); err != nil || id != "00112233445566aa" {
		t.Errorf("client %q, %v", id, err)
	}
	if _, err := s.VerifyClient(n2.Leaf()); core.CodeOf(err) != core.CodeDenied ||
		!strings.Contains(err.Error(), "accepts client certificates only") {
		t.Errorf("a node as a client: %v", err)
	}
	if _, err := s.VerifyClient(member(t, other, "n2", time.Now()).Leaf()); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("another cluster's node as a client: %v", err)
	}
	if _, err := identity.PeerOf(client); core.CodeOf(err) != core.CodeDenied {
		t.Errorf("a client as a node: %v", err)
	}
}
