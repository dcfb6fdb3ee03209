package console

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// The console of a follower makes a change during the election. The console of the killed leader says that it is
// offline, and catches up.
func TestLeaderChange(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c := startCluster(t, node.ClusterOptions{Voters: 3})
	c.apply(t, service{Name: "shop", Version: "1", Count: 1})
	leader, err := c.Leader(t.Context())
	check(t, err)
	b := startBrowser(t)
	atLeader := b.open(t, c.console(leader)+"#token="+c.admin)
	atLeader.click("Show load and revisions")
	atLeader.see("shop healthy 1 / 1")
	atFollower := b.open(t, c.console((leader+1)%3)+"#token="+c.admin)
	atFollower.visit("services/shop")
	atFollower.click("Scale")
	atFollower.fill("count", "2")

	check(t, c.Nodes[leader].Kill())
	atFollower.confirm("Scale", "during the election")
	atFollower.visit("")
	atFollower.see("is the leader", "Needs attention")
	atFollower.seeNo(c.Names[leader] + " is the leader")
	atLeader.see("The connection to "+c.Names[leader]+" is lost", "shop healthy 1 / 1")
	atLeader.checkAccessibility()

	check(t, c.Nodes[leader].Start(t.Context()))
	atLeader.see("shop healthy 2 / 2")
	atLeader.seeNo("is lost")

	atLeader.visit("nodes")
	atLeader.see("n1 ready", "n2 ready", "n3 ready")
	atLeader.change("Drain")
	atLeader.see("n1 draining")
	atLeader.change("End drain")
	atLeader.see("n1 ready")
}

// A gateway passes no stream, and loses the answer to a change. The change happens once, and the view shows it.
func (s *stage) testLostAnswer(t *testing.T) {
	var writes atomic.Int32
	address := s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		switch {
		case r.URL.Path == "/v1/watch":
			<-r.Context().Done()
		case r.Method == http.MethodPost && writes.Add(1) == 1:
			node.ServeHTTP(httptest.NewRecorder(), r)
			http.Error(w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
		default:
			node.ServeHTTP(w, r)
		}
	})
	observer := s.open(t, address+"#/audit?verb=service.restart")
	observer.see("No record matches")
	s.open(t, address+"#/services/shop").change("Restart")
	if records := s.records(t, "service.restart"); len(records) != 1 || writes.Load() < 2 {
		t.Errorf("%d requests made %d records", writes.Load(), len(records))
	}
	observer.see("service.restart")
}

// setHidden tells the page that its tab is hidden or visible. The windows of a headless browser are always visible.
func (p *tab) setHidden(hidden bool) {
	p.t.Helper()
	p.eval(`Object.defineProperty(document, 'hidden', { value: %t, configurable: true }).dispatchEvent(new `+
		`Event('visibilitychange'))`, hidden)
}

func (s *stage) testHiddenTab(t *testing.T) {
	var open atomic.Int32
	p := s.open(t, s.consoleBehind(t, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		open.Add(1)
		defer open.Add(-1)
		node.ServeHTTP(w, r)
	})+"#/audit")
	p.see("n1 live", "Records")
	p.setHidden(true)
	if !eventually(func() bool { return open.Load() == 0 }) {
		t.Fatal("a hidden tab keeps a connection busy")
	}
	s.instar(t, "checkpoint", "create", "while-hidden")
	p.setHidden(false)
	p.see("checkpoint while-hidden")
}

func (s *stage) testLogs(t *testing.T) {
	s.instar(t, "apply", "-yes", "-detach", "testdata/talker.hcl")
	p := s.openView(t, "instances?q=talker")
	p.await(`document.querySelector('tbody a')`)
	p.click(p.eval(`document.querySelector('tbody a').textContent`))
	p.see("0 <img src=x> 000", "1,000 more characters")
	p.eval(`window.log = document.querySelector('.log')`)
	p.await(`log.scrollTop > 500 && log.scrollWidth === log.clientWidth`)

	p.eval(`log.scrollTop = 50`)
	p.see("Follow")
	p.checkAccessibility()
	p.await(`log.scrollTop === 50`)

	// A new connection repeats no line.
	p.setHidden(true)
	p.setHidden(false)
	p.click("Follow")
	p.eval(`window.numbers = () => Array.from(log.innerText.matchAll(/line (\d+)/g), (match) => Number(match[1]))`)
	p.await(`numbers().at(-1) > %s + 5 && numbers().every((n, i, all) => n === all[0] + i)`, p.eval(`numbers().at(-1)`))

	p.visit("instances?q=search")
	p.click(p.eval(`document.querySelector('tbody a').textContent`))
	p.see("msg=serving")
	p.change("Replace")
	p.see(" gone ", "msg=serving") // the output stays on the screen
	p.do(chromedp.Reload())
	p.see(" gone ", "· ended ", "msg=serving")
}
