package export

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPageWithOnlyHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "jobs 3\n")
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	if samples, err := fetch(t.Context(), server.URL); err != nil || len(samples) != 1 || samples[0].Value != 3 {
		t.Errorf("got %v, %v", samples, err)
	}
}
