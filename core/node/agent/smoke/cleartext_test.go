package smoke_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/instarhq/instar/core/node/agent/smoke"
)

func TestListenerWithOnlyHTTP2(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	if err := smoke.RunImpatiently(t.Context(),
		check(server.Listener.Addr().String(), func(c *smoke.Check) { c.Timeout = 0 })); err != nil {
		t.Error(err)
	}
}
