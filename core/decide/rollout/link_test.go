package rollout_test

import (
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// called is a service without routes that another one calls.
func called() *world {
	w := newWorld()
	w.link = &core.Link{Callers: []string{"shop"}}
	for i := range w.targets {
		w.targets[i].Name = core.LinkTarget
	}
	return w
}

// TestLinkIsPlannedLikeARoute checks that a service without routes keeps its previous revision warm if others call it,
// switches at every node, and drains.
func TestLinkIsPlannedLikeARoute(t *testing.T) {
	w := called()
	w.specs[1], w.specs[2] = specOf(), specOf()
	must(t, w.apply(1, 2))
	wantEnd(t, w, 1, 2)
	link := core.LinkName("web")
	if got := w.pools(link); got != "1:100[01 02]" {
		t.Errorf("the link is %s", got)
	}
	must(t, w.apply(2, 2))
	until(t, w, core.RolloutRetiring)
	if got := w.pools(link); got != "1:0[01 02] 2:100[03 04]" {
		t.Errorf("after the switch the link is %s", got)
	}
	if spec := w.routes[link].Spec; spec.Listen != "" || spec.Port != "http" || spec.Link.Callers[0] != "shop" {
		t.Errorf("the link is declared as %+v", spec)
	}
	wantEnd(t, w, 2, 2)

	w.link = nil // the caller does not use the address any more
	wantEnd(t, w, 2, 2)
	if _, there := w.routes[link]; there {
		t.Error("the link outlives its callers")
	}
}

// TestLinkExistsBeforeTheFirstInstance checks that a link that a caller has written stays until the service serves.
func TestLinkExistsBeforeTheFirstInstance(t *testing.T) {
	w := called()
	w.specs[1] = specOf()
	link := core.LinkName("web")
	must(t, w.apply(1, 1))
	w.routes[link] = core.Route{
		Format: core.Format, Name: link, Service: "web", Generation: 1,
		Spec: core.RouteSpec{
			Name: link, Driver: core.LinkDriver, Target: core.LinkTarget, Protocol: core.ProtocolTCP, Port: "http", Link: w.link,
		},
	}
	w.plan(99)
	if got := w.pools(link); got != "none" {
		t.Errorf("the link is %s", got)
	}
	wantEnd(t, w, 1, 1)
	if got := w.pools(link); got != "1:100[01]" {
		t.Errorf("the link is %s", got)
	}
}

// TestFirstStartAwaitsOthers checks that a service that depends on others starts only after them, and that the wait
// takes nothing of its deadline.
func TestFirstStartAwaitsOthers(t *testing.T) {
	w := newWorld()
	w.specs[1] = specOf("web")
	w.awaits = []string{"service db, which has not started yet"}
	must(t, w.apply(1, 2))
	for range 3 {
		w.plan(99)
		w.now = w.now.Add(time.Hour)
	}
	if len(w.instances) != 0 || w.last.Waiting != w.awaits[0] {
		t.Errorf("%d instances, waiting %q", len(w.instances), w.last.Waiting)
	}
	w.awaits = nil
	wantEnd(t, w, 1, 2)

	w.awaits = []string{"service db, which has no healthy instance"}
	w.specs[2] = specOf("web")
	must(t, w.apply(2, 2))
	wantEnd(t, w, 2, 2) // later rollouts wait for nothing
}
