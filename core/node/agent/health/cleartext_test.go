package health_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/health"
)

// Such a server closes connections of HTTP/1.1 without any answer.
func TestGoServerWithOnlyHTTP2(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/health", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewUnstartedServer(mux)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	for path, want := range map[string]string{"/health": "", "/other": "404 Not Found"} {
		check := core.HealthCheck{Type: core.CheckHTTP, Port: "http", Path: path, Timeout: core.Duration(time.Minute)}
		probe, err := health.NewProber(check, at(server.Listener.Addr().String()))
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := probe(t.Context()); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", path, err, want)
			}
		}
	}
}
