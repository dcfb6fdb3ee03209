package problems

import (
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
)

func TestRefusedCertificateIsNotTheFirewall(t *testing.T) {
	for reason, want := range map[string]core.ProblemCode{
		"i/o timeout": core.ProblemFirewall, plan.CertificateRefused + ": it has expired": core.ProblemNodeCertificate,
	} {
		report := func(tx *state.Tx) {
			state.Nodes.Put(tx, "a", core.Node{Format: 1, Name: "a", Unreached: map[string]string{"b": reason}})
			state.Nodes.Put(tx, "b", core.Node{Format: 1, Name: "b"})
		}
		for _, code := range []core.ProblemCode{core.ProblemFirewall, core.ProblemNodeCertificate} {
			if got := newWorld().hasAfter(t, code, report); got != (code == want) {
				t.Errorf("%s: has the problem %s: %t", reason, code, got)
			}
		}
	}
}

func TestFirewallIsBlamedOnlyWithoutAnotherCause(t *testing.T) {
	unreached := map[string]string{"b": "i/o timeout"}
	for name, test := range map[string]struct {
		a    core.Node
		want core.ProblemCode
	}{
		"a port that answers": {core.Node{Unreached: unreached, Unblocked: []string{"b"}}, core.ProblemLink},
		"a broken link":       {core.Node{Unreached: unreached, Detours: map[string]core.Detour{"b": {}}}, core.ProblemLink},
		"a removed node":      {core.Node{Unreached: map[string]string{"gone": "i/o timeout"}}, ""},
	} {
		report := func(tx *state.Tx) {
			test.a.Format, test.a.Name = 1, "a"
			state.Nodes.Put(tx, "a", test.a)
			state.Nodes.Put(tx, "b", core.Node{Format: 1, Name: "b"})
		}
		for _, code := range []core.ProblemCode{core.ProblemFirewall, core.ProblemLink} {
			if got := newWorld().hasAfter(t, code, report); got != (code == test.want) {
				t.Errorf("%s: has the problem %s: %t", name, code, got)
			}
		}
	}
}
