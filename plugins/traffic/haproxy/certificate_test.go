package haproxy_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/plugins/traffic/haproxy/layout"
	"github.com/instarhq/instar/plugins/traffic/haproxy/socket"
	"github.com/instarhq/instar/sdk"
)

// TestTLS: the admin's parameters of a bind line make a listener speak TLS and HTTP/2.
func TestTLS(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	listen := b.free()
	pemFile, roots := certificate(t, b.Dir())
	d := b.driver("binds", map[string]string{listen: "ssl crt " + pemFile + " alpn h2,http/1.1"})
	r := b.route("web", blue)
	r.Listen = listen
	apply(t, d, r)
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "shop.example"}, ForceAttemptHTTP2: true,
	}
	defer transport.CloseIdleConnections()
	res, err := (&http.Client{Transport: transport}).Get("https://" + listen + "/")
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	if res.StatusCode != http.StatusOK || res.ProtoMajor != 2 {
		t.Errorf("%s %s, want 200 over HTTP/2", res.Proto, res.Status)
	}

	bad := b.free()
	d2 := b.driver("binds", map[string]string{bad: "ssl crt /nonexistent.pem"})
	wrong := b.route("wrong", blue)
	wrong.Listen = bad
	wantCode(t, d2.Apply(t.Context(), wrong), sdk.CodeUnavailable, "would not load", "/nonexistent.pem")
}

// saveOnWindows gives a file a byte order mark and CRLF.
func saveOnWindows(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestCertificatesOfRoutes: each host of a listener has its certificate, and a renewed one needs no reload.
func TestCertificatesOfRoutes(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d, listen := b.driver(), b.free()
	shown := func(host string) string {
		// which certificate it is, is the question
		conn, err := tls.Dial("tcp", listen, &tls.Config{ServerName: host, InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }() // nothing was sent
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String() + " " +
			conn.ConnectionState().PeerCertificates[0].DNSNames[0]
	}
	files := map[string]string{}
	for i, host := range []string{"shop.example", "news.example"} {
		files[host] = filepath.Join(b.Dir(), host+".pem")
		writeCertificate(t, files[host], host, int64(i+1))
		saveOnWindows(t, files[host])
		r := b.route(host, blue)
		r.Listen, r.Host, r.TLS = listen, host, &sdk.TLS{CertificateFile: files[host], KeyFile: files[host]}
		apply(t, d, r)
	}
	if shop, news := shown("shop.example"), shown("news.example"); shop != "1 shop.example" || news != "2 news.example" {
		t.Errorf("the certificates are %s and %s", shop, news)
	}
	plain := b.route("plain", blue)
	plain.Listen, plain.Host = listen, "plain.example"
	wantCode(t, d.Apply(t.Context(), plain), sdk.CodeConflict, "both must have TLS or none")

	reloads := b.reloads()
	placed := filepath.Join(b.Directory(),
		layout.CertificateFile(&sdk.TLS{CertificateFile: files["shop.example"], KeyFile: files["shop.example"]}))
	renew := func(serial int64) (former []byte) {
		former, err := os.ReadFile(placed)
		if err != nil {
			t.Fatal(err)
		}
		writeCertificate(t, files["shop.example"], "shop.example", serial)
		b.await("the renewed certificate", func() bool {
			now, err := os.ReadFile(placed)
			return err == nil && !bytes.Equal(now, former) && shown("shop.example") == fmt.Sprint(serial, " shop.example")
		})
		return former
	}
	renew(3)
	if err := os.Remove(files["news.example"]); err != nil {
		// as after a restart of the machine, until the file is there again
		t.Fatal(err)
	}
	if n := b.reloads(); n != reloads {
		t.Errorf("%d reloads for a renewed certificate", n-reloads)
	}
	if err := b.Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	if shop, news := shown("shop.example"), shown("news.example"); shop != "3 shop.example" || news != "2 news.example" {
		t.Errorf("after a reload the certificates are %s and %s", shop, news)
	}

	// The admin's reload reads the file just before the driver replaces it.
	if err := errors.Join(os.WriteFile(placed, renew(4), 0o600), b.Reload(t.Context())); err != nil {
		t.Fatal(err)
	}
	b.await("the old worker has ended", func() bool {
		procs, err := socket.Master{Path: b.Socket()}.Processes(t.Context())
		return err == nil && len(procs.Workers) == 1
	})
	b.await("the new worker has the certificate", func() bool { return shown("shop.example") == "4 shop.example" })

	missing := b.route("missing", blue)
	missing.TLS = &sdk.TLS{CertificateFile: "/nonexistent.pem", KeyFile: "/nonexistent.pem"}
	wantCode(t, d.Apply(t.Context(), missing), sdk.CodeInvalidConfig, "/nonexistent.pem")
}

// TestManyCertificates: a listener has more certificates than a line has words, also after the bind line of an older
// version.
func TestManyCertificates(t *testing.T) {
	soak.Slow(t)
	t.Parallel()
	b := startBalancer(t)
	blue, _ := b.serveText("blue")
	d, listen := b.driver(), b.free()
	route := func(i int) sdk.Route {
		r := b.route(fmt.Sprintf("h%d.example", i), blue)
		file := filepath.Join(b.Dir(), r.ID+".pem")
		writeCertificate(t, file, r.ID, int64(i+1))
		r.Listen, r.Host, r.TLS = listen, r.ID, &sdk.TLS{CertificateFile: file, KeyFile: file}
		return r
	}
	get := func(host string) error {
		config := &tls.Config{ServerName: host, InsecureSkipVerify: true} //nolint:gosec // the name is compared below
		request, _ := http.NewRequest(http.MethodGet, "https://"+listen, http.NoBody)
		request.Host = host
		response, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return err
		}
		if shown := response.TLS.PeerCertificates[0].DNSNames[0]; shown != host || response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s with the certificate of %s", host, response.Status, shown)
		}
		return errors.Join(err, response.Body.Close())
	}
	lists := func() []string {
		found, _ := filepath.Glob(filepath.Join(b.Directory(), layout.ListFiles))
		return found
	}
	first := route(0)
	apply(t, d, first)
	b.shut(d)
	config := filepath.Join(b.Directory(), layout.ConfigFile)
	text, err := os.ReadFile(config)
	older := strings.NewReplacer("crt-list "+lists()[0],
		"crt "+filepath.Join(b.Directory(), layout.CertificateFile(first.TLS)), "instar-shape-", "instar-shape-0")
	if err := errors.Join(err, os.WriteFile(config, []byte(older.Replace(string(text))), 0o644), os.Remove(lists()[0]),
		b.Reload(t.Context())); err != nil {
		t.Fatal(err)
	}

	load, stop := context.WithCancel(t.Context())
	var client, calls sync.WaitGroup
	defer client.Wait()
	defer stop()
	client.Go(func() {
		for load.Err() == nil {
			if err := get(first.Host); err != nil {
				t.Error(err)
				return
			}
		}
	})
	d = b.driver()
	for i := range 70 {
		r := route(i + 1)
		calls.Go(func() {
			if err := cmp.Or(d.Apply(t.Context(), r), get(r.Host)); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
	b.await("the removal of old lists", func() bool { return len(lists()) == 1 })
}

func certificate(t *testing.T, dir string) (file string, roots *x509.CertPool) {
	t.Helper()
	file, roots = filepath.Join(dir, "shop.pem"), x509.NewCertPool()
	roots.AddCert(writeCertificate(t, file, "shop.example", 1))
	return file, roots
}

// writeCertificate writes a certificate for a host, and its key, into a file.
func writeCertificate(t *testing.T, file, host string, serial int64) *x509.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), DNSNames: []string{host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	if err := os.WriteFile(file+".new", text, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert
}
