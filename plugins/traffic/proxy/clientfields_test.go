package proxy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

var forgeableFields = []string{
	"X-Real-Ip", "X_Real_IP", "X.Real.Ip", "X-Forwarded-Port", "X-Forwarded-Prefix", "X_Forwarded_Ssl", "X.Forwarded.For",
	"True-Client-Ip", "X-Client-Ip", "Client-Ip", "X-Cluster-Client-Ip", "Cf-Connecting-Ip", "Fastly-Client-Ip",
	"Forwarded-For",
}

func TestOnlyTrustedProxiesNameTheClient(t *testing.T) {
	const forged = "198.51.100.7"
	both(t, func(t *testing.T, r *rig, c *http.Client) {
		r.serve(func(w http.ResponseWriter, req *http.Request) {
			w.Header().Set("X-Client-Ip", "in an answer")
			_, _ = fmt.Fprint(w, req.Header["X-Real-Ip"], req.Header["X-Request-Id"],
				strings.Count(fmt.Sprint(req.Header), forged))
		})
		ask := func() string {
			defer c.CloseIdleConnections() // a connection keeps the settings of its beginning
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, r.url("/"), nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("X-Request-Id", "7")
			for _, name := range forgeableFields {
				req.Header[name] = []string{forged}
			}
			resp, err := c.Do(req)
			got := text(t, resp, err)
			if resp.Header.Get("X-Client-Ip") == "" {
				t.Errorf("the answer has lost a field: %v", resp.Header)
			}
			return got
		}
		if got, want := ask(), "[127.0.0.1] [7] 0"; got != want {
			t.Errorf("from a client, the instance gets %q, want %q", got, want)
		}
		reconfigure(t, r.driver, r.dir, `{"trusted_proxies": ["127.0.0.1"]}`)
		if got, want := ask(), fmt.Sprintf("[%s] [7] %d", forged, len(forgeableFields)); got != want {
			t.Errorf("from a trusted proxy, the instance gets %q, want %q", got, want)
		}
	})
}
