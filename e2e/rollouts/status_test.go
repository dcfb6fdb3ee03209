package rollouts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/e2e/lib/harness"
	"github.com/instarhq/instar/e2e/lib/node"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// answerLimit is the time limit for a command without a leader. instar promises ten seconds; the rest is for a busy
// machine.
const answerLimit = 25 * time.Second

// honestLimit is the time limit for everything that the tests in this file wait for.
const honestLimit = 5 * time.Minute

// awaitStatus waits until the status of a node is as expected.
func awaitStatus(
	ctx context.Context, t *testing.T, n *node.Node, what string, ok func(*core.Status) bool,
) *core.Status {
	t.Helper()
	var s core.Status
	waittest.For(t, what, func() (err error) {
		s, err = n.API.Status(ctx)
		if err == nil && !ok(&s) {
			return fmt.Errorf("the status is %+v", s)
		}
		return err
	})
	return &s
}

// instar status counts instances as healthy only if clients can reach them. Without a leader it says since when, and
// the error of every command contains a solution.
func TestStatusSaysWhatCanBeReached(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, _ := harness.NewMembers(t)
	ctx, cancel := context.WithTimeout(t.Context(), honestLimit)
	defer cancel()
	harness.Serve(ctx, t, c)
	healthy := func(n int) func(*core.Status) bool {
		return func(s *core.Status) bool { return s.Leader != "" && s.Services[0].Healthy == n }
	}
	awaitStatus(ctx, t, c.Nodes[0], "3 healthy", healthy(3))
	harness.FailOn(t, c.Nodes[1].Kill())
	s := awaitStatus(ctx, t, c.Nodes[0], "2 healthy while n2 is down", healthy(2))
	if troubles := s.Services[0].Troubles; len(troubles) != 1 ||
		!strings.Contains(troubles[0].Message, "node n2 is unreachable") {
		t.Errorf("troubles %+v", troubles)
	}

	harness.FailOn(t, c.Nodes[2].Kill())
	s = awaitStatus(ctx, t, c.Nodes[0], "no leader", func(s *core.Status) bool { return s.Leader == "" })
	if s.AsOf.IsZero() || s.Services[0].AsOf.IsZero() || len(s.Risks) == 0 ||
		s.Risks[0].Severity != core.SeverityCritical {
		t.Errorf("without a leader status says %+v", s)
	}
	for _, args := range [][]string{
		{"service", "scale", "hello", "2"},
		{"cluster", "remove", "n2"},
		{"node", "drain", "n2", "-wait"},
		{"cluster", "leave", "-drain"},
		{"token", "create", "x", "-role", "viewer"},
	} {
		began := time.Now()
		out, err := c.Nodes[0].CLI(ctx, args...)
		t.Logf("instar %s: %s after %s",
			strings.Join(args, " "), strings.TrimSpace(out), time.Since(began).Round(time.Millisecond))
		if took := time.Since(began); err == nil || took > answerLimit {
			t.Errorf("%v after %s", err, took)
		}
		if !strings.Contains(out, "n2 and n3 do not answer") || !strings.Contains(out, "instard cluster recover") {
			t.Errorf("it does not say what can be done")
		}
	}
	if out, err := c.Nodes[0].CLI(ctx, "cluster", "status"); err != nil || strings.Contains(out, "cluster remove") {
		t.Errorf("advice that needs a leader: %v\n%s", err, out)
	}

	for _, n := range c.Nodes[1:] {
		harness.FailOn(t, n.StartAgain(ctx))
	}
	awaitStatus(ctx, t, c.Nodes[0], "3 healthy again, and no problem", func(s *core.Status) bool {
		return healthy(3)(s) && s.AsOf.IsZero() && len(s.Risks) == 0
	})
}

// All instances are on one node because the others were drained, and rebalance distributes them again. Then a node
// leaves the cluster with its proxy. No request fails.
func TestRebalanceAndDeparture(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	c, _ := harness.NewMembers(t)
	ctx, cancel := context.WithTimeout(t.Context(), honestLimit)
	defer cancel()
	for _, name := range c.Names[1:] {
		if _, err := c.Nodes[0].API.DrainNode(ctx, client.Write{}, name); err != nil {
			t.Fatal(err)
		}
	}
	addresses := harness.Serve(ctx, t, c)
	for _, name := range c.Names[1:] {
		if _, err := c.Nodes[0].API.UndrainNode(ctx, client.Write{}, name); err != nil {
			t.Fatal(err)
		}
	}
	shoppers := harness.StartCustomers(c.Dial, addresses[:2])
	awaitStatus(ctx, t, c.Nodes[0], "a hint that n1 has everything", func(s *core.Status) bool {
		return slices.ContainsFunc(s.Risks, func(r core.Risk) bool {
			return strings.Contains(r.Hint, "instar service rebalance")
		})
	})
	if out, err := c.Nodes[1].CLI(ctx, "service", "rebalance", "hello", "-yes", "-wait"); err != nil ||
		!strings.Contains(out, "moved 2 instances") {
		t.Fatalf("%v\n%s", err, out)
	}
	page, err := c.Nodes[0].API.Instances(ctx, client.List{})
	harness.FailOn(t, err)
	on := map[string]int{}
	for i := range page.Items {
		on[page.Items[i].Instance.Node]++
	}
	if len(on) != 3 {
		t.Errorf("instances by node: %v", on)
	}

	refused := throughBalancer(ctx, t, c.Dial, addresses[2])
	if out, err := c.Nodes[2].CLI(ctx, "cluster", "leave", "-drain"); err != nil ||
		!strings.Contains(out, "its routes end with instard") {
		t.Errorf("%v\n%s", err, out)
	}
	refused()
	shoppers.Leave(t)
}

// throughBalancer sends requests like a load balancer: it repeats a request at another node if the connection is
// refused, or closes without an answer. Every other failure counts. The returned function waits until the address
// refuses connections.
func throughBalancer(ctx context.Context, t *testing.T, dial harness.Dialer, address string) (refused func()) {
	t.Helper()
	var group sync.WaitGroup
	group.Go(func() {
		c := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			resp, err := c.Get("http://" + address)
			if errors.Is(err, syscall.ECONNREFUSED) {
				return
			}
			if errors.Is(err, syscall.ECONNRESET) || errors.Is(err, io.EOF) {
				continue
			}
			if err != nil {
				t.Errorf("a request is lost: %v", err)
				return
			}
			_, err = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
			if err != nil || resp.StatusCode != http.StatusOK {
				t.Errorf("a request is lost: %s %v", resp.Status, err)
			}
			<-tick.C
		}
		t.Errorf("%s still serves", address)
	})
	return group.Wait
}

// Every node answers commands in time: a disconnected leader, the others, which elect a new one, and a single node when
// the machines of the other voters do not respond at all.
func TestEveryNodeAnswersWhenMachinesAreCutOff(t *testing.T) {
	soak.Only(t)
	t.Parallel()
	tr := harness.NewTrio(t)
	ctx, cancel := context.WithTimeout(t.Context(), honestLimit)
	defer cancel()
	leader, err := tr.Leader(ctx)
	harness.FailOn(t, err)
	harness.FailOn(t, tr.Hosts.Isolate(ctx, leader+1))
	ask := func(at int, works bool, count string) {
		began := time.Now()
		out, err := tr.Nodes[at].CLI(ctx, "service", "scale", "hello", count)
		took := time.Since(began)
		t.Logf("%s: %s after %s", tr.Names[at], strings.TrimSpace(out), took.Round(time.Millisecond))
		if (err == nil) != works || took > answerLimit || !works && !strings.Contains(out, "do not answer") {
			t.Errorf("%s: %v after %s\n%s", tr.Names[at], err, took, out)
		}
	}
	var group sync.WaitGroup
	group.Go(func() { ask(leader, false, "4") })
	group.Go(func() { ask((leader+1)%3, true, "2") })
	group.Wait()
	harness.FailOn(t, tr.Hosts.Isolate(ctx, (leader+1)%3+1))
	ask((leader+2)%3, false, "5")
}
