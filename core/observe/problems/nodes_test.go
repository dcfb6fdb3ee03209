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
