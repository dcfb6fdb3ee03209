package notice_test

import (
	"testing"

	"github.com/instarhq/instar/core"
)

// A target that starts for the first time does not cause a warning, unless its start fails.
func TestNewTargetStarts(t *testing.T) {
	node := func(reasons ...string) *core.Node {
		n := &core.Node{Format: 1, Name: "n1"}
		for _, reason := range reasons {
			n.Targets = append(n.Targets, core.Target{
				Kind: core.DriverTraffic, Driver: "proxy", Name: "instar-links", Reason: reason,
			})
		}
		return n
	}
	if got := describe(t, core.KindNode, "n1", node(), node("starting")); len(got) > 0 {
		t.Errorf("a new target causes %+v", got)
	}
	got := describe(t, core.KindNode, "n1", node("starting"), node("no binary"))
	if len(got) != 1 || got[0].Message != `traffic proxy "instar-links" on n1 is not healthy: no binary` ||
		got[0].Severity != core.SeverityWarning {
		t.Errorf("a failed start causes %+v", got)
	}
}
