package restic

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/instarhq/instar/core/platform/outbound"
	"github.com/instarhq/instar/e2e/lib/need"
	"github.com/instarhq/instar/e2e/soak"
)

func TestUnfitProgramIsNamed(t *testing.T) {
	for _, c := range []struct{ version, address, want string }{
		{"0.12.1", "/backups", "restic 0.12.1 is too old"},
		{"0.18.0", "azure:container:/", `built without the store "azure"`},
		{"0.18.0", "s3:host/bucket", "its own message"},
		{"1.0.0", "/backups", "its own message"},
	} {
		dir := t.TempDir()
		t.Setenv("PATH", dir)
		must(t, os.WriteFile(filepath.Join(dir, "restic"), fmt.Appendf(nil, `#!/bin/sh
case $1 in
  version) echo restic %s compiled with go ;;
  options) echo '  s3.region  set region' ;;
  *) echo its own message >&2; exit 1 ;;
esac`, c.version), 0o700))

		_, err := (&Repository{Access: Access{Address: c.address}}).ID(t.Context())
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestInstalled(t *testing.T) {
	need.Program(t, "restic")
	p := Installed(t.Context())
	if missing := strings.Join(p.MissingStores(), " "); len(p.Stores) == 0 || missing != "" && missing != "azure" {
		t.Errorf("%+v lacks %s", p, missing)
	}
	must(t, p.Check("s3:host/bucket"))
}

func TestRESTServerGetsTheCredentials(t *testing.T) {
	need.Program(t, "restic")
	const password = "hidden p@ss/w:rd%#"
	var hasSignedIn atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, got, _ := r.BasicAuth()
		hasSignedIn.Store(user == "me@shop" && got == password)
		http.NotFound(w, r)
	}))
	defer server.Close()

	env := map[string]string{"RESTIC_REST_USERNAME": "me@shop", "RESTIC_REST_PASSWORD": password}
	_, err := (&Repository{Access: Access{Address: "rest:" + server.URL + "/", Password: "p", Env: env}}).ID(t.Context())
	if !hasSignedIn.Load() || strings.Contains(fmt.Sprint(err), "hidden") {
		t.Errorf("signed in: %t; %v", hasSignedIn.Load(), err)
	}
}

func TestOwnCAAddsToThatOfTheNode(t *testing.T) {
	need.Program(t, "restic")
	var isReached atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isReached.Store(true)
		http.NotFound(w, r)
	}))
	defer server.Close()
	ofServer := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	other := newCertificate(t)

	t.Cleanup(func() { must(t, outbound.Settings{}.Export("")) })
	for _, c := range []struct{ ofNode, ofRepository string }{{ofServer, other}, {other, ofServer}} {
		for _, name := range []string{"SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "NODE_EXTRA_CA_CERTS"} {
			t.Setenv(name, "")
		}
		must(t, outbound.Settings{CA: c.ofNode}.Export(t.TempDir()))
		env := map[string]string{"RESTIC_CACERT": filepath.Join(t.TempDir(), "ca.pem")}
		must(t, os.WriteFile(env["RESTIC_CACERT"], []byte(c.ofRepository), 0o600))

		_, err := (&Repository{Access: Access{Address: "rest:" + server.URL + "/", Password: "p", Env: env}}).ID(t.Context())
		if !isReached.Swap(false) {
			t.Errorf("the node trusts the server: %t; %v", c.ofNode == ofServer, err)
		}
	}
}

func newCertificate(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	data, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, private)
	must(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: data}))
}

func TestVanishedAndUnreadableFilesDiffer(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "there"), nil, 0o600))
	for line, hasVanished := range map[string]bool{
		`{"item":"gone","error":{}}`:         true,
		`{"item":"there","error":{}}`:        false,
		`{"item":"caf\ufffd","error":{}}`:    false,
		`{"item":"there","error":{"Err":2}}`: true,
		`{"item":"there","error":{"Err":5}}`: false,

		`{"item":"there","error":{"message":"lstat there: no such file or directory"}}`: true,
		`{"item":"there","error":{"message":"open there: permission denied"}}`:          false,
	} {
		said := messages{dir: dir, began: time.Now()}
		said.add([]byte(line))
		if said.vanished+said.unreadable != 1 || hasVanished != (said.vanished == 1) {
			t.Errorf("%s: %+v", line, said)
		}
	}
}

func TestBackupWhileJournalsComeAndGo(t *testing.T) {
	soak.Slow(t)
	need.Program(t, "restic")
	r, dir := &Repository{Access: Access{Address: t.TempDir(), Password: "p"}}, t.TempDir()
	must(t, r.Init(t.Context()))

	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		journal := func(i int) string { return filepath.Join(dir, fmt.Sprint("journal", i%200)) }
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = os.WriteFile(journal(i), []byte("rows"), 0o600), os.Remove(journal(i+100))
		}
	})

	source := Source{Dir: filepath.Dir(dir), Paths: []string{filepath.Base(dir)}, Host: "n1", Live: true}
	for range 4 {
		_, err := r.Backup(ctx, source)
		must(t, err)
	}
}
