package listener_test

import (
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core/server/listener"
	"github.com/instarhq/instar/e2e/lib/need"
)

// A renewal writes two files, which do not match for a moment.
func TestBrowserCertificateIsRenewed(t *testing.T) {
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	for _, name := range []string{"old", "new"} {
		out, err := exec.Command(need.Program(t, "openssl"), "req", "-x509", "-newkey", "ed25519",
			"-nodes", "-subj", "/CN="+name,
			"-addext", "subjectAltName=DNS:instar.example.com", "-keyout", file(name+".key"),
			"-out", file(name+".crt")).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		certificate, err := listener.LoadBrowserCertificate(file("old.crt"), file("old.key"), hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct{ written, want string }{{".crt", "old"}, {".key", "new"}} {
			if err := os.Rename(file("new"+step.written), file("old"+step.written)); err != nil {
				t.Fatal(err)
			}
			<-time.After(time.Minute)
			config, err := certificate.ConfigFor(&tls.ClientHelloInfo{ServerName: "instar.example.com"})
			if err != nil || config.Certificates[0].Leaf.Subject.CommonName != step.want {
				t.Errorf("after the file %s, the %s certificate is not in use: %v", step.written, step.want, err)
			}
		}
	})
}
