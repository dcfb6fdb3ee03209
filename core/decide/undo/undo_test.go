package undo

import (
	"testing"

	"github.com/instarhq/instar/core"
)

func TestHint(t *testing.T) {
	const active = 2
	for name, c := range map[string]struct {
		rollout core.Rollout
		want    string
	}{
		"a release":         {core.Rollout{From: 1, To: 2}, "`instar rollback shop` returns to revision 1"},
		"the first release": {core.Rollout{To: 2}, ""},
		"a failed release":  {core.Rollout{From: 2, To: 3}, ""},
		"a rollback": {
			core.Rollout{Kind: core.RolloutRollback, From: 3, To: 2}, "`instar rollback shop -to 3` returns to revision 3",
		},
	} {
		c.rollout.Service = "shop"
		if got := Hint(&c.rollout, active); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
