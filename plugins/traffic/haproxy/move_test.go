package haproxy_test

import (
	"net"
	"net/http"
	"testing"

	"github.com/instarhq/instar/sdk/sdktest"
)

// A route moves between one interface and all of them.
func TestListenerWidensAndNarrows(t *testing.T) {
	t.Parallel()
	b := startBalancer(t)
	d := b.driver()
	address, _ := b.serveText("web")
	r := b.route("web", address)
	narrow := sdktest.FreeAddress(t)
	_, port, _ := net.SplitHostPort(narrow)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, listen := range []string{narrow, ":" + port, narrow} {
		r = next(r, r.Pools...)
		r.Listen = listen
		apply(t, d, r)
		answer, err := client.Get("http://" + narrow + "/")
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatalf("at %s: %+v, %v", listen, answer, err)
		}
		_ = answer.Body.Close()
	}
}
