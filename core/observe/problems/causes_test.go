package problems

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/state"
)

func TestCauses(t *testing.T) {
	w := newWorld()
	w.starts()
	s, _ := w.start(t)
	_, err := s.Update(t.Context(), core.VerbServiceApply.By("test", ""), func(tx *state.Tx) error {
		state.Services.Put(tx, "front", core.Service{Format: 1, Name: "front", Count: 1, Revision: 1, Active: 1})
		state.Revisions.Put(tx, "front/1", core.Revision{
			Format: 1, Service: "front", Number: 1, Spec: core.Spec{Calls: []core.Call{{Service: "web"}}},
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		deadNode    string
		ofWeb, root core.ProblemCode
	}{
		{"n1", core.ProblemWaitsForNode, core.ProblemNodeDown},
		{"n1", core.ProblemCrashLoop, core.ProblemCrashLoop},
		{"n2", core.ProblemNoRoom, core.ProblemNoRoom},
	} {
		l := List{view: s.View(), shared: []core.Risk{{Code: core.ProblemNodeDown, Node: c.deadNode}}, others: []core.Risk{
			{Code: c.ofWeb, Service: "web"},
			{Code: core.ProblemTaskFailed, Service: "web"},
			{Code: core.ProblemCalleeDown, Service: "front"},
			{Code: core.ProblemRequestsFail, Service: "front", Hint: "roll back"},
		}}
		for _, r := range l.For(route.Reader{}) {
			want := c.root
			if r.Code == c.root || r.Code == core.ProblemNodeDown || r.Code == core.ProblemTaskFailed {
				want = ""
			}
			if r.CausedBy.Code != want || r.Hint != "" {
				t.Errorf("%+v: want the cause %q and no hint: %+v", c, want, r)
			}
		}
		if recorded := l.All()[0]; recorded.Message != "" {
			t.Errorf("the event of the node names services: %+v", recorded)
		}
	}
}

func TestRouteToADeadNodeIsBelowIt(t *testing.T) {
	s, _ := newWorld().start(t)
	fails := func(route, why string) core.Risk {
		cause := &core.Failure{Message: why, Node: (&core.RouteStatus{Failure: why}).UnreachedNode()}
		return core.Risk{Code: core.ProblemRouteFails, Service: "web", Subject: route, Cause: cause}
	}
	l := List{view: s.View(), shared: []core.Risk{{Code: core.ProblemNodeDown, Node: "n1"}}, others: []core.Risk{
		fails("n1", "instance web-a of node n1 cannot be reached through its relay at 10.0.0.1:4749"),
		fails("", "listen tcp :80: bind: address already in use"),
	}}

	for _, r := range l.For(route.Reader{}) {
		if r.Code == core.ProblemRouteFails && r.CausedBy.Node != r.Subject {
			t.Errorf("%+v", r)
		}
	}
}
