package haproxy_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/instarhq/instar/sdk"
)

// Also without trusted_proxies, a client cannot name another one. The instance supports only HTTP/2, which HAProxy's
// check must use, too.
func TestClientsCannotNameAnotherClient(t *testing.T) {
	t.Parallel()
	const forged = "198.51.100.7"
	instance := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Real-Ip"], r.Header["X-Request-Id"], strings.Count(fmt.Sprint(r.Header), forged))
	}))
	cleartext := new(http.Protocols)
	cleartext.SetUnencryptedHTTP2(true)
	instance.Config.Protocols = cleartext
	instance.Start()
	t.Cleanup(instance.Close)
	names := []string{
		"X-Real-Ip", "X_Real_Ip", "X.Real.Ip", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "Forwarded",
		"True-Client-Ip",
	}
	for proxies, want := range map[string]string{
		"": "[127.0.0.1] [7] 0", "192.0.2.1": "[127.0.0.1] [7] 0",
		"127.0.0.1": fmt.Sprintf("[%s] [7] %d", forged, len(names)),
	} {
		b := startBalancer(t)
		route := b.route("web", instance.Listener.Addr().String())
		route.Config = []byte(`{"http2": true, "check_path": "/"}`)
		d := b.driver("trusted_proxies", strings.Fields(proxies))
		apply(t, d, route)
		b.await("HAProxy's check passes", func() bool {
			return observe(t, d, "web").Pools[0].Endpoints[0].State == sdk.EndpointUp
		})
		for _, protocols := range []*http.Protocols{nil, cleartext} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+route.Listen, nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("X-Request-Id", "7")
			for _, name := range names {
				req.Header[name] = []string{forged}
			}
			resp, err := (&http.Transport{Protocols: protocols, DisableKeepAlives: true}).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if string(got) != want {
				t.Errorf("trusted %q, %s: the instance gets %q, want %q", proxies, resp.Proto, got, want)
			}
		}
	}
}
