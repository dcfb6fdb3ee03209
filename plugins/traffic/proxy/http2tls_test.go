package proxy_test

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestHTTP2OverEachTLS(t *testing.T) {
	r := newRig(t)
	files := certify(t, t.TempDir(), "shop", 1, "shop.example")
	r.route.TLS = &files
	const repeats = 100_000 // many batches of frames
	r.serve(func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat(req.Header.Get("X-Forwarded-Proto"), repeats))
	})

	for name, c := range map[string]struct {
		version uint16
		ciphers []uint16
		refused bool
	}{
		"1.3":              {version: tls.VersionTLS13},
		"1.2":              {version: tls.VersionTLS12},
		"forbidden cipher": {tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}, true},
	} {
		t.Run(name, func(t *testing.T) {
			browser := &http.Client{Timeout: parsePatience, Transport: &http.Transport{
				ForceAttemptHTTP2: true,
				TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, MaxVersion: c.version, CipherSuites: c.ciphers},
			}}
			defer browser.CloseIdleConnections()

			resp, err := browser.Get("https://" + r.route.Listen)
			if c.refused {
				if err == nil {
					t.Errorf("the request was answered: %s", resp.Status)
				}
				return
			}
			if got := text(t, resp, err); resp.ProtoMajor != 2 || got != strings.Repeat("https", repeats) {
				t.Errorf("%s, %d bytes: %.20q", resp.Proto, len(got), got)
			}
		})
	}
}
