package console

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// A proxy serves the node below a path, passes no stream, and later wants its own sign-in.
func (s *stage) testReverseProxy(t *testing.T) {
	var isExpired atomic.Bool
	address := s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		switch {
		case isExpired.Load():
			http.Redirect(w, r, "/login", http.StatusFound)
		case strings.HasSuffix(r.URL.Path, "/watch"):
			http.Error(w, "no streams", http.StatusGatewayTimeout)
		default:
			http.StripPrefix("/instar", node).ServeHTTP(w, r)
		}
	})
	p := s.open(t, strings.TrimSuffix(address, "console/")+"instar/")
	p.see("n1 polling", "1 violation")
	p.seeNo("The connection to n1 is lost")
	if got := p.eval(`(await fetch('../v1/whoami')).headers.get('X-Accel-Buffering')`); got != "no" {
		t.Errorf("X-Accel-Buffering is %s, so nginx would hold back streams", got)
	}
	isExpired.Store(true)
	p.see("A proxy in front of the node asks for a sign-in")
}

// Over HTTP/1.1, the streams of three windows with logs would take all connections of the browser.
func (s *stage) testManyWindows(t *testing.T) {
	address := s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) { node.ServeHTTP(w, r) })
	first := s.open(t, address+"#/instances?q=shop")
	first.await(`document.querySelector('tbody a')`)
	logs := first.eval(`document.querySelector('tbody a').href`)
	for range 4 {
		s.open(t, logs).see("msg=serving")
	}
	first.visit("nodes")
	first.see("n1 ready leader")
}

// An address means the same time for a colleague in another time zone.
func (s *stage) testTimeZones(t *testing.T) {
	p := s.openView(t, "audit")
	_, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride,
		emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Seoul"})
	check(t, err)
	p.do(chromedp.Reload())
	p.fill("since", "2001-01-01T09:00")
	p.click("Search")
	p.await(`location.hash.includes('since=2001-01-01T00')`)
	p.click("Times in Asia/Seoul")
	p.await(`document.querySelector('[name=since]').value === '2001-01-01T00:00'`)
	p.click("Times in UTC")
}
