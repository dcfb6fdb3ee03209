package planning_test

import (
	"strings"
	"testing"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

func TestQuorumCountsTheNodesThatVote(t *testing.T) {
	for name, c := range map[string]struct {
		members, voting string
		waits, never    bool
	}{
		"three vote":                     {"n1 n2 n3", "n1 n2 n3", false, false},
		"the third has not caught up":    {"n1 n2 n3", "n1 n2", true, false},
		"there is no third":              {"n1 n2", "n1 n2", true, true},
		"the node itself does not vote":  {"n1 n2 n3", "n2 n3", false, false},
		"a removed member still votes":   {"n1 n2 n3", "n1 n2 n3 n4", true, false},
		"a single node without members":  {"", "n1", false, false},
		"two of five have not caught up": {"n1 n2 n3 n4 n5", "n1 n2 n3", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := state.New(coretest.NewStore())
			go func() { _ = s.Run(t.Context()) }() // ends with the test
			_, err := s.Update(t.Context(), core.Meta{Principal: "test", Verb: "test"}, func(tx *state.Tx) error {
				for _, node := range strings.Fields(c.members) {
					state.Members.Put(tx, node, core.Member{
						Format: core.Format, Name: node, Role: core.RoleVoter, State: core.MemberActive,
					})
				}
				return nil
			})
			why, never := planning.Quorum(s.View(), strings.Fields(c.voting), "n1")
			if err != nil || (why != "") != c.waits || never != c.never {
				t.Errorf("%q, never %t, %v", why, never, err)
			}
		})
	}
}
