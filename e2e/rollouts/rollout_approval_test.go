package rollouts

import (
	"encoding/json"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/soak"
)

// chat is a chat system that gets notices.
type chat struct {
	mu    sync.Mutex
	texts []string
}

// ServeHTTP implements http.Handler.
func (c *chat) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct{ Text string }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.texts = append(c.texts, message.Text)
}

// has reports whether a notice has arrived.
func (c *chat) has(text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.Contains(strings.Join(c.texts, "\n"), text)
}

// twice returns a notice that has arrived more than once, or "".
func (c *chat) twice() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, text := range c.texts {
		if slices.Contains(c.texts[:i], text) {
			return text
		}
	}
	return ""
}

// TestApproval approves and rejects revisions of which a chat system was told. Visitors who have seen the new revision
// stay there.
func TestApproval(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, to := harness.NewCluster(t), &chat{}
	server := httptest.NewServer(to)
	t.Cleanup(server.Close)
	c.Must("audit", "stream", "set", "chat", "-notices", "-to", server.URL, "-template", `{"text": "$text"}`)

	apply := func(version string) core.Rollout {
		args := []string{"apply", "-yes", "-detach", "testdata/approved.hcl"}
		for _, v := range []string{
			"artifact=" + harness.Built.Shop, "births=" + c.Births.URL, "listen=" + c.Listen, "version=" + version,
		} {
			args = append(args, "-var", v)
		}
		c.Must(args...)
		c.Await("the rollout waits for an approval", func() bool {
			r := c.Rollout()
			return r.Phase == core.RolloutApproving
		})
		r := c.Rollout()
		c.Await("the chat system is told", func() bool { return to.has("rollout " + r.ID() + " waits for an approval") })
		return r
	}
	apply("1")
	c.Must("rollout", "approve", "shop")
	c.Await("revision 1 serves", func() bool { r := c.Rollout(); return r.Phase == core.RolloutSucceeded })

	apply("2")
	c.Must("rollout", "approve", "shop", "-reason", "tested")
	c.Await("the canary has its weight", func() bool {
		r := c.Rollout()
		return r.Phase == core.RolloutCanary && !r.Canary.Since.IsZero()
	})
	seen := map[string]int{}
	for range 30 {
		jar, err := cookiejar.New(nil)
		harness.FailOn(t, err)
		visitor, first := http.Client{Jar: jar}, ""
		for range 4 {
			answer, err := visitor.Get("http://" + c.Listen + "/api/identity")
			harness.FailOn(t, err)
			_ = answer.Body.Close() // the header is enough
			revision := answer.Header.Get("Shop-Revision")
			if first == "" {
				first = revision
				seen[revision]++
			}
			if revision != first {
				t.Fatalf("a visitor has seen revision %s, and then %s", first, revision)
			}
		}
	}
	if seen["1"] == 0 || seen["2"] == 0 {
		t.Errorf("30 visitors are at %v, half of them should be at each revision", seen)
	}
	c.Must("rollout", "promote", "shop")
	c.Await("revision 2 serves", func() bool { r := c.Rollout(); return r.Phase == core.RolloutSucceeded })

	r := apply("3")
	c.Must("rollout", "reject", "shop", "-reason", "wrong \"prices\"", "-wait")
	if phase := c.Rollout().Phase; phase != core.RolloutFailed {
		t.Errorf("after -wait the rollout is %s", phase)
	}
	c.Await("the chat system is told of the end", func() bool {
		return to.has("rollout "+r.ID()+" has failed: rejected by ") && to.has(`wrong "prices"`)
	})
	if active := c.Service().Service.Active; active != 2 {
		t.Errorf("revision %d is active after the rejection, want 2", active)
	}
	if twice := to.twice(); twice != "" {
		t.Errorf("the chat system was told twice: %s", twice)
	}
	if code, out := c.Instar("rollout", "approve", "shop"); code != 1 {
		t.Errorf("an approval after the end: %d, %s", code, out)
	}
}
