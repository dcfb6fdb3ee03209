package e2e

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/node"
	"github.com/instarhq/instar/e2e/soak"
)

// served sends a request to the proxy of a node from the network of the clients.
func (tr *trio) served(at int) bool {
	c := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: tr.dial, DisableKeepAlives: true}}
	res, err := c.Get("http://" + tr.addresses[at])
	if err != nil {
		return false
	}
	body, err := io.ReadAll(res.Body)
	_ = res.Body.Close()
	return err == nil && res.StatusCode == http.StatusOK && strings.HasPrefix(string(body), "hello from ")
}

// replaced waits until count instances serve on the other nodes than n3.
func (tr *trio) replaced(t *testing.T, count int) map[string]string {
	t.Helper()
	var now map[string]string
	tr.await(t, "what was on n3 is replaced elsewhere", func() bool {
		now = tr.serving(0)
		return len(now) == count && !on(now, "n3")
	})
	return now
}

// A disconnected node keeps serving, a dead one does not. In both cases its instances are replaced on other nodes, and
// when the node returns, no instance runs twice.
func TestNodesDieAndComeBackLate(t *testing.T) {
	soak.Only(t)
	t.Parallel() // mostly waits
	tr := newTrioOf(t, built.bin, func(o *node.ClusterOptions) { o.Member = `node_grace = "5s"` })
	before := tr.settled(t, 0, 3)
	own := ""
	for id, at := range before {
		if at == "n3" {
			own = id
		}
	}
	if err := tr.hosts.Isolate(tr.ctx, 3); err != nil {
		t.Fatal(err)
	}
	tr.replaced(t, 3)
	if alive := tr.births.alive(); alive[own] == 0 || len(alive) != 4 {
		t.Errorf("n3 is cut off and should keep %s; what runs: %v", own, alive)
	}
	tr.await(t, "n3's proxy serves from its own instance", func() bool { return tr.served(2) })
	if err := tr.hosts.Heal(tr.ctx); err != nil {
		t.Fatal(err)
	}
	now := tr.settled(t, 0, 3)
	if _, still := now[own]; still {
		t.Errorf("%s was replaced and serves again: %v", own, now)
	}

	tr.await(t, "n3 to be ready again", func() bool {
		v, err := tr.Nodes[0].API.NodeView(tr.ctx, "n3")
		return err == nil && (v.Status == nil || v.Status.State == core.NodeReady)
	})
	tr.apply(t, 0, "hello", 6) // n3 gets instances again
	if now := tr.settled(t, 0, 6); !on(now, "n3") {
		t.Fatalf("nothing is on n3: %v", now)
	}
	tr.vanishes(t)
	tr.onceEach(t)
	tr.oneRoot(t)
}

// vanishes kills all processes of n3 and restarts it late.
func (tr *trio) vanishes(t *testing.T) {
	t.Helper()
	if err := tr.hosts.Vanish(tr.ctx, 3); err != nil {
		t.Fatal(err)
	}
	now := tr.replaced(t, 6)
	if alive := tr.births.alive(); !sameKeys(alive, now) {
		t.Errorf("%v runs, %v serves", alive, now)
	}
	for i := range 2 {
		if !tr.served(i) {
			t.Errorf("%s does not serve", tr.Names[i])
		}
	}
	tr.await(t, "the end of n3's instard is noticed", func() bool { return !tr.Nodes[2].Running() })
	if err := tr.Nodes[2].Start(tr.ctx); err != nil {
		t.Fatal(err)
	}
	tr.await(t, "n3's proxy serves again", func() bool { return tr.served(2) })
	tr.settled(t, 2, 6)
}
