package relay_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/plugins/traffic/relay/plane"
	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/durable"
	"github.com/instarhq/instar/sdk/kit/waittest"
)

// change sends the node's next generation, in which one endpoint is as in a set.
func (n *node) change(to plan.Endpoints, id string) error {
	config, err := json.Marshal(to.Select([]string{id}))
	if err != nil {
		return err
	}
	n.generation++
	return n.driver.Apply(n.t.Context(), sdk.Route{ID: plan.Changes, Generation: n.generation, Config: config})
}

// follower knows the outlets of a node from their changes.
type follower struct {
	route string
	up    map[string]string // addresses by id
	whole int               // observations that had everything
}

func (f *follower) read(n *node) {
	n.t.Helper()
	seen, err := n.driver.Observe(n.t.Context(), f.route)
	if err != nil {
		n.t.Fatal(err)
	}
	f.route = seen.Route
	if seen.Pools[0].Revision == plan.PoolAll {
		f.up, f.whole = map[string]string{}, f.whole+1
	}
	for _, e := range seen.Pools[0].Endpoints {
		f.up[e.ID] = e.Address
		if e.State != sdk.EndpointUp {
			delete(f.up, e.ID)
		}
	}
}

// await waits until exactly those endpoints are up that one node reaches and the other one serves.
func (f *follower) await(n *node, reaches, serves map[string]plan.Endpoint) {
	n.t.Helper()
	want := maps.Clone(reaches)
	maps.DeleteFunc(want, func(id string, _ plan.Endpoint) bool { return serves[id].Instance == "" })
	waittest.Until(n.t, fmt.Sprint("these are up: ", want), func() bool {
		f.read(n)
		return maps.EqualFunc(f.up, want, func(string, plan.Endpoint) bool { return true })
	})
}

func TestChangesSurviveCrashes(t *testing.T) {
	p, random, f := newPair(t, newAuthority(t)), rand.New(rand.NewPCG(1, 1)), &follower{route: plan.Since}
	_, near := p.n1.plan.Split()
	_, far := p.n2.plan.Split()
	const steps, crashEvery = 120, 30
	for step := 1; step <= steps; step++ {
		e := plan.Endpoint{Instance: fmt.Sprint("more-", random.IntN(15)), Address: p.program.Addr().String()}
		n, all, list := p.n2, far, far.Serves
		if random.IntN(2) == 0 {
			n, all, list, e.Node = p.n1, near, near.Reaches, "n2"
		}
		list[e.ID()] = e
		if random.IntN(3) == 0 {
			delete(list, e.ID())
		}
		if err := n.change(all, e.ID()); err != nil {
			t.Fatal(err)
		}
		f.await(p.n1, near.Reaches, far.Serves)
		if step%crashEvery == 0 {
			before := maps.Clone(f.up)
			p.n1.crash()
			f.await(p.n1, near.Reaches, far.Serves)
			if !maps.Equal(f.up, before) {
				t.Fatalf("step %d: the outlets are %v, and were %v", step, f.up, before)
			}
		}
	}
	if want := 1 + steps/crashEvery; f.whole != want {
		t.Errorf("%d observations had everything, want one for each of %d processes", f.whole, want)
	}
	for _, p.address = range f.up {
		client, server := p.connect(t)
		say(t, client, server, "hello")
	}
	if files, _ := filepath.Glob(filepath.Join(p.n1.dir, "change-*")); len(files) > len(near.Reaches)+2 {
		t.Errorf("%d changes are kept for %d endpoints", len(files), len(near.Reaches))
	}
}

// crash kills the relay process, and waits for the next one.
func (n *node) crash() {
	n.t.Helper()
	pid := 0
	waittest.Until(n.t, "a process serves", func() bool { pid = n.pid(); return pid != 0 })
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		n.t.Fatal(err)
	}
	waittest.Until(n.t, "another process serves", func() bool { now := n.pid(); return now != 0 && now != pid })
}

func TestChangeAfterAGapIsRefused(t *testing.T) {
	p := newPair(t, newAuthority(t))
	p.n1.generation++
	if err := p.n1.change(plan.Endpoints{}, p.id); sdk.CodeOf(err) != sdk.CodeConflict {
		t.Fatalf("the result is %v", err)
	}
	client, server := p.connect(t)
	say(t, client, server, "hello")
}

// An earlier version reads no changes.
func TestClosedDriverLeavesTheWholePlan(t *testing.T) {
	p := newPair(t, newAuthority(t))
	if err := p.n1.change(plan.Endpoints{}, p.id); err != nil {
		t.Fatal(err)
	}
	if err := p.n1.driver.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	var d plane.Desired
	err := durable.ReadJSON(filepath.Join(p.n1.dir, "desired.json"), &d)
	if err != nil || d.Generation != p.n1.generation || len(d.Plan.Reaches) != 0 {
		t.Errorf("the file has %+v, %v", d, err)
	}
}
