package agent_test

import (
	"testing"
	"testing/synctest"
)

// The target for calls between services opens when the first such route exists.
func TestRouteIsAppliedAtATargetThatOpensLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		all := n.host.Targets()
		n.host.mu.Lock()
		n.host.targets = all[:1]
		n.host.mu.Unlock()
		n.restart()
		n.deploy(revision(nil), "web-1")
		n.putRoute(route(1, pool(100, "web-1")))
		n.host.mu.Lock()
		n.host.targets = all
		n.host.mu.Unlock()
		n.host.setDown(nil)
		n.settle()
		if s := n.routeStatus(); s.Generation != 1 {
			t.Errorf("status %+v", s)
		}
	})
}
