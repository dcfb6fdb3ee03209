package client_test

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/platform/identity/ca"
	"github.com/instarhq/instar/core/platform/identity/credentials"
)

func TestExpiredCertificateOfANodeIsNamed(t *testing.T) {
	failOn := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	then := time.Now().AddDate(0, 0, -200)
	authority, err := ca.New("main", "1234567812345678", then)
	failOn(err)
	stranger, err := ca.New("main", "1234567812345678", then)
	failOn(err)

	node := credentials.Empty(t.TempDir())
	node.Now = func() time.Time { return then }
	request, err := node.Request("n1", nil)
	failOn(err)
	issued, err := authority.SignNode(request, "n1", then)
	failOn(err)
	failOn(node.Install(issued.PEM, []string{authority.PEM()}))

	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener = tls.NewListener(server.Listener, node.API("http/1.1"))
	server.Start()
	defer server.Close()
	address := "https://" + server.Listener.Addr().String()

	for trusted, want := range map[*ca.CA]string{authority: "has expired on", stranger: "is not a node of the cluster"} {
		api, err := client.Open(client.Options{Address: address, CA: trusted.PEM()})
		failOn(err)
		if _, err := api.Whoami(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := client.Inspect(t.Context(), address); err == nil || !strings.Contains(err.Error(), "has expired on") {
		t.Errorf("a login: %v", err)
	}
}
