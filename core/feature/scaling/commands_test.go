package scaling

import (
	"slices"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
)

// Instances that have drifted or are unhealthy are removed first, then those on the node with most instances.
func TestVictims(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	view := rollout.View{
		Seq: 9, Service: core.Service{Name: "web", Count: 6, Active: 1, Revision: 1, Revisions: 1},
		Specs: map[int]*core.Spec{1: {}},
	}
	add := func(id, node string, edit func(*core.InstanceStatus)) {
		inst := rollout.Instance{
			Instance: core.Instance{
				ID: id, Service: "web", Revision: 1, Node: node, Desired: core.DesiredRun, Created: now.Add(-time.Hour), Left: 1,
			},
		}
		inst.Status = core.InstanceStatus{
			ID: id, Service: "web", Node: node, Phase: core.InstanceRunning, Healthy: true, Verified: true,
		}
		if edit != nil {
			edit(&inst.Status)
		}
		view.Instances = append(view.Instances, inst)
	}
	add("web-a", "n1", nil)
	add("web-b", "n2", nil)
	add("web-c", "n2", nil)
	add("web-d", "n2", nil)
	add("web-e", "n3", func(s *core.InstanceStatus) {
		s.Drift = &core.Drift{Message: "/usr/bin/node has changed", Since: now}
	})
	add("web-f", "n1", func(s *core.InstanceStatus) { s.Healthy, s.Unhealthy = false, "GET /: 503" })
	for _, c := range []struct {
		to   int
		want []string
	}{
		{6, nil},
		{4, []string{"web-e", "web-f"}},
		{3, []string{"web-d", "web-e", "web-f"}},
		{2, []string{"web-c", "web-d", "web-e", "web-f"}},
	} {
		change, err := rollout.Scale(view, c.to)
		if err != nil {
			t.Fatal(err)
		}
		if got := removedInstances(&view, change, now); !slices.Equal(got, c.want) {
			t.Errorf("to %d: %v go, should be %v", c.to, got, c.want)
		}
	}
}
