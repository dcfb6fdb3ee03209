package acme

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/mholt/acmez/v3/acme"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
	"github.com/instarhq/instar/core/state"
)

// After a response 429 the state has the reason and the time of the next attempt, which respects Retry-After. The old
// certificate stays.
func TestRetryAfterDelaysNextOrder(t *testing.T) {
	var asked atomic.Int64
	ca := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Replay-Nonce", fmt.Sprint("nonce", asked.Load()))
		switch r.URL.Path {
		case "/directory":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"newNonce": "https://%[1]s/nonce", "newAccount": "https://%[1]s/account", "newOrder": `+
				`"https://%[1]s/order"}`, r.Host)
		case "/account":
			asked.Add(1)
			w.Header().Set("Content-Type", "application/problem+json")
			w.Header().Set("Retry-After", "86400")
			w.WriteHeader(http.StatusTooManyRequests)
			fmt.Fprint(w,
				`{"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many new registrations", "status": 429}`)
		}
	}))
	defer ca.Close()
	root := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(root, append([]byte("\uFEFF"),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Certificate().Raw})...), 0o600); err != nil {
		// as Notepad saves it
		t.Fatal(err)
	}
	st := newState(t)
	sealer, err := secrets.New(secrets.Config{
		Node: "n1", DataDir: t.TempDir(), State: st, Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	until := time.Now().Add(24 * time.Hour).Round(0)
	if _, err := st.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
		state.Certificates.Put(tx, "shop.example", core.HostCertificate{
			Format: 1, Host: "shop.example", Value: 1, Until: until,
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	c := newController(&Feature{
		State: st, Sealer: sealer, Authority: Authority{Directory: ca.URL + "/directory", Root: root},
		Now: time.Now, Logger: hclog.NewNullLogger(),
	})
	began := time.Now()
	c.orderCertificate(t.Context(), "shop.example", "ops@example.com")
	got, _ := state.Certificates.Get(st.View(), "shop.example")
	if !strings.HasSuffix(got.Failure, " says: too many new registrations") || got.Failures != 1 ||
		got.Again.Before(began.Add(24*time.Hour)) {
		t.Errorf("the state has %+v", got)
	}
	if got.Value != 1 || !got.Until.Equal(until) || asked.Load() != 1 {
		t.Errorf("after %d requests the certificate is %+v", asked.Load(), got)
	}
	if at := c.findOrderTime(st.View(), &got); !at.Equal(got.Again) {
		t.Errorf("it is due at %s, and the next attempt must not be before %s", at, got.Again)
	}
}

// Without an authority an order fails, and the reason names the missing configuration.
func TestWithoutAuthority(t *testing.T) {
	st := newState(t)
	c := newController(&Feature{State: st, Now: time.Now, Logger: hclog.NewNullLogger()})
	c.orderCertificate(t.Context(), "shop.example", "ops@example.com")
	if got, _ := state.Certificates.Get(st.View(), "shop.example"); !strings.Contains(got.Failure,
		"no certificate authority is configured") {
		t.Errorf("the state has %+v", got)
	}
}

// An authority backdates a short certificate, and sends it without a final newline. It can be used, and is not renewed
// at once.
func TestBackdatedCertificate(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	leaf := &x509.Certificate{
		DNSNames: []string{"shop.example"}, NotBefore: now.Add(-24 * time.Hour), NotAfter: now.Add(8 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, leaf, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	chain := &acme.Certificate{ChainPEM: bytes.TrimSpace(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
	c := newController(&Feature{Now: func() time.Time { return now }, Logger: hclog.NewNullLogger()})
	got, err := c.checkCertificate("shop.example", key, chain)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tls.X509KeyPair(got.pem, got.pem); err != nil {
		t.Error(err)
	}
	if want := now.Add(4 * time.Hour); !got.renew.Equal(want) {
		t.Errorf("it is renewed at %s, want %s", got.renew, want)
	}
}

func TestPasswordOfTheAuthorityIsNotStored(t *testing.T) {
	const directory = "https://ops:hunter2@127.0.0.1:1/directory?token=hunter2"
	var log bytes.Buffer
	st, logger := newState(t), hclog.New(&hclog.LoggerOptions{Output: &log})
	sealer, err := secrets.New(secrets.Config{Node: "n1", DataDir: t.TempDir(), State: st, Now: time.Now, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	c := newController(&Feature{
		State: st, Sealer: sealer, Authority: Authority{Directory: directory, Root: filepath.Join(t.TempDir(), "none")},
		Now: time.Now, Logger: logger,
	})

	got := &issued{leaf: &x509.Certificate{SerialNumber: big.NewInt(1)}, pem: []byte("a chain"), renew: time.Now()}
	if err := c.storeCertificate(t.Context(), "shop.example", got); err != nil {
		t.Fatal(err)
	}
	c.orderCertificate(t.Context(), "shop.example", "ops@example.com")

	known, _ := state.Certificates.Get(st.View(), "shop.example")
	if public := fmt.Sprint(known, log.String()); known.Failure == "" || strings.Contains(public, "hunter2") {
		t.Errorf("want a failure without the password: %s", public)
	}
	if !c.Authority.hasIssued(&known) || !c.Authority.hasIssued(&core.HostCertificate{Authority: directory}) {
		t.Error("a certificate of this or an earlier release would be ordered again")
	}
}
