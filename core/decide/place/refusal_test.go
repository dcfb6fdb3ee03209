package place

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestCausesOfRefusals(t *testing.T) {
	refusal := func(cpu int64, edit func(*Request)) string {
		req := web(1, 500, 0)
		edit(&req)
		_, why := NewLedger().Place(req, []Target{target("n2", "local", cpu, 0)})
		return why
	}
	plain := func(*Request) {}
	withVolume := func(r *Request) { r.Volumes = []Volume{{Name: "web/data", Node: "n1"}} }
	pinned := refusal(1000, func(r *Request) {
		withVolume(r)
		r.Constraints = []core.Constraint{{Attribute: "node.name", Operator: core.ConstraintEqual, Values: []string{"n1"}}}
	})

	if !strings.Contains(pinned, "lacks node.name=n1") {
		t.Errorf("the constraint is not named: %s", pinned)
	}
	if a, b := refusal(100, plain), refusal(200, plain); a == b || !HasSameCauses(a, b) {
		t.Errorf("only the room differs: %q, %q", a, b)
	}
	for _, other := range []string{pinned, refusal(100, plain)} {
		if volume := refusal(1000, withVolume); HasSameCauses(volume, other) {
			t.Errorf("the causes differ: %q, %q", volume, other)
		}
	}
}
