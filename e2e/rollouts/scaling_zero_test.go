package rollouts

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
)

// sleeper is a service on three nodes that scales to zero.
type sleeper struct {
	*harness.Members
	t      *testing.T
	ctx    context.Context
	births *harness.Register
}

func (s *sleeper) apply(at int, greeting string) {
	s.t.Helper()
	out, err := s.Nodes[at].CLI(s.ctx, "apply", "-yes", filepath.Join(harness.Built.Repository, "e2e/testdata/waking.hcl"),
		"-var", "greeting="+greeting, "-var", "artifact="+harness.Built.Hello, "-var", "births="+s.births.URL)
	if err != nil {
		s.t.Fatalf("apply: %v\n%s", err, out)
	}
}

// asleep waits until no instance runs, and the proxy of every node holds requests.
func (s *sleeper) asleep(at int) {
	s.t.Helper()
	deadline := time.Now().Add(harness.Patience)
	for {
		view, err := s.Nodes[at].API.Service(s.ctx, "hello", 0)
		if err == nil && view.Service.Count == 0 && len(s.births.Alive()) == 0 {
			return
		}
		if time.Now().After(deadline) || s.ctx.Err() != nil {
			s.t.Fatalf("the service does not come to rest: %+v, %v; %v run", view, err, s.births.Alive())
		}
		<-time.After(50 * time.Millisecond)
	}
}

// visit sends a request to each of the nodes at the same time, on new connections. All must return the greeting.
func (s *sleeper) visit(greeting string, nodes ...int) (wait func()) {
	client := &http.Client{
		Timeout: harness.Patience, Transport: &http.Transport{
			DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
				return s.Dial(ctx, network, address)
			},
		},
	}
	addresses := s.Addresses()
	var group sync.WaitGroup
	sent := make(chan struct{}, len(nodes))
	for _, at := range nodes {
		group.Go(func() {
			sent <- struct{}{}
			begun := time.Now()
			answer, err := client.Get("http://" + addresses[at] + "/")
			if err != nil {
				s.t.Errorf("a visitor of %s: %v", s.Names[at], err)
				return
			}
			defer func() { _ = answer.Body.Close() }()
			body, err := io.ReadAll(answer.Body)
			if said := string(body); err != nil || answer.StatusCode != http.StatusOK ||
				!strings.HasPrefix(said, greeting+" from ") {
				s.t.Errorf("a visitor of %s got %s %q, %v", s.Names[at], answer.Status, said, err)
			}
			s.t.Logf("a visitor of %s was answered after %s", s.Names[at], time.Since(begun).Round(time.Millisecond))
		})
	}
	for range nodes {
		<-sent
	}
	return group.Wait
}

// TestServiceWithoutVisitorsHasNoInstance: the first request to a service without instances waits for one, at any node,
// also if the leader is killed during that time. A new revision is verified although there are no requests. No request
// fails.
func TestServiceWithoutVisitorsHasNoInstance(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	m, ctx := harness.NewMembers(t)
	dir, err := node.TempDir()
	harness.FailOn(t, err)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	s := &sleeper{Members: m, t: t, ctx: ctx, births: harness.NewFileRegister(t, filepath.Join(dir, "births"))}
	s.apply(0, "hello")
	s.asleep(0)
	s.visit("hello", 0, 1, 2)()
	s.asleep(1)

	s.apply(1, "good morning")
	ran := map[string]bool{}
	for id := range s.births.Counts() {
		ran[s.births.Revision(id)] = true
	}
	if !ran["2"] {
		t.Error("revision 2 serves, and no instance of it has run")
	}
	s.asleep(2)

	leader, err := s.Leader(ctx)
	harness.FailOn(t, err)
	others := []int{(leader + 1) % 3, (leader + 2) % 3}
	before := s.visit("good morning", others...)
	harness.FailOn(t, s.Nodes[leader].Kill())
	after := s.visit("good morning", others...)
	before()
	after()
	harness.FailOn(t, s.Nodes[leader].StartAgain(ctx))
	s.asleep(others[0])
	out, err := s.Nodes[others[0]].CLI(ctx, "scale", "explain", "hello")
	if err != nil || !strings.Contains(out, "the first request waits about") {
		t.Errorf("the explanation does not tell for how long a first request waits: %v\n%s", err, out)
	}
}
