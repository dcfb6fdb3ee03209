package place

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestCausesOfRefusals(t *testing.T) {
	refusal := func(cpu int64, edit func(*Request)) Refusal {
		req := web(1, 500, 0)
		edit(&req)
		_, why := NewLedger().PlaceOrRefuse(req, []Target{target("n2", "local", cpu, 0)})
		return why
	}
	plain := func(*Request) {}
	withVolume := func(r *Request) { r.Volumes = []Volume{{Name: "web/data", Node: "n1"}} }
	pinned := refusal(1000, func(r *Request) {
		withVolume(r)
		r.Constraints = []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{"n1"}}}
	})

	if !strings.Contains(pinned.Text, "lacks node.name=n1") {
		t.Errorf("the constraint is not named: %s", pinned)
	}
	if a, b := refusal(100, plain), refusal(200, plain); a.Text == b.Text || a.Causes != b.Causes {
		t.Errorf("only the room differs: %q, %q", a, b)
	}
	for _, other := range []Refusal{pinned, refusal(100, plain)} {
		if volume := refusal(1000, withVolume); volume.Causes == other.Causes {
			t.Errorf("the causes differ: %q, %q", volume, other)
		}
	}
}
