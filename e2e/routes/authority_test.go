package routes

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
)

// authority is a certificate authority that speaks ACME, and its DNS server, on a host of their own.
type authority struct {
	t       *testing.T
	dir     string
	address string // of its host
	command *exec.Cmd
	client  *http.Client // on the clients' host
}

// newAuthority prepares an authority whose host has an address. It issues nothing for blocked.example.
func newAuthority(t *testing.T, address string) *authority {
	t.Helper()
	a := &authority{t: t, dir: t.TempDir(), address: address}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	harness.FailOn(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.ParseIP(address)}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	harness.FailOn(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	harness.FailOn(t, err)
	harness.FailOn(t,
		os.WriteFile(a.file("root.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	harness.FailOn(t,
		os.WriteFile(a.file("key.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": address + ":14000", "managementListenAddress": "", "certificate": a.file("root.pem"),
		"privateKey": a.file("key.pem"),
		"httpPort":   80, "tlsPort": 443, "domainBlocklist": []string{"blocked.example"},
		"retryAfter": map[string]int{"authz": 1, "order": 1},
		"profiles":   map[string]any{"default": map[string]any{"description": "one", "validityPeriod": 90 * 86400}},
	}})
	harness.FailOn(t, err)
	harness.FailOn(t, os.WriteFile(a.file("pebble.json"), config, 0o600))
	return a
}

func (a *authority) file(name string) string { return filepath.Join(a.dir, name) }

// block is what the configuration of a node says of it.
func (a *authority) block() string {
	return fmt.Sprintf("acme {\n  directory = \"https://%s:14000/dir\"\n  root      = %q\n}\n",
		a.address, a.file("root.pem"))
}

// start runs both servers, each with its command line as wrap gives it.
func (a *authority) start(ctx context.Context, wrap func([]string) []string, dial harness.Dialer) {
	a.t.Helper()
	a.client = &http.Client{Transport: &http.Transport{DialContext: dial}}
	a.run(ctx, wrap, "pebble-challtestsrv", "-defaultIPv6", "", "-dnsserver", a.address+":8053",
		"-management", a.address+":8055",
		"-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "")
	a.command = a.run(ctx, wrap, "pebble", "-config", a.file("pebble.json"), "-dnsserver", a.address+":8053")
	a.t.Cleanup(func() {
		if log, _ := os.ReadFile(a.file("pebble.log")); a.t.Failed() {
			a.t.Logf("--- pebble\n%s", log)
		}
	})
}

func (a *authority) run(ctx context.Context, wrap func([]string) []string, tool string, args ...string) *exec.Cmd {
	a.t.Helper()
	path := harness.DevelopmentTool(a.t, tool)
	log, err := os.Create(a.file(tool + ".log"))
	harness.FailOn(a.t, err)
	line := wrap(append([]string{path}, args...))
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, a.dir
	cmd.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1")
	harness.FailOn(a.t, cmd.Start())
	a.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGCONT)
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = log.Close()
	})
	return cmd
}

// pause stops the authority's process, or continues it.
func (a *authority) pause(stop bool) {
	a.t.Helper()
	signal := syscall.SIGCONT
	if stop {
		signal = syscall.SIGSTOP
	}
	harness.FailOn(a.t, a.command.Process.Signal(signal))
}

// resolve has every name mean an address.
func (a *authority) resolve(ctx context.Context, address string) {
	a.t.Helper()
	body := []byte(fmt.Sprintf(`{"ip": %q}`, address))
	deadline := time.Now().Add(harness.Patience)
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+a.address+":8055/set-default-ipv4",
			bytes.NewReader(body))
		harness.FailOn(a.t, err)
		resp, err := a.client.Do(req)
		if err == nil {
			_ = resp.Body.Close()
			return
		}
		if time.Now().After(deadline) {
			a.t.Fatal(err)
		}
		<-time.After(50 * time.Millisecond)
	}
}
