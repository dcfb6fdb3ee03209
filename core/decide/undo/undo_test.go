package undo

import (
	"cmp"
	"testing"

	"github.com/instarhq/instar/core"
)

func TestHint(t *testing.T) {
	svc := &core.Service{Active: 2, Rollouts: 3}
	for name, c := range map[string]struct {
		rollout core.Rollout
		want    string
	}{
		"a release":         {core.Rollout{From: 1, To: 2}, "`instar rollback shop` returns to revision 1"},
		"the first release": {core.Rollout{To: 2}, ""},
		"a failed release":  {core.Rollout{From: 2, To: 3}, ""},
		"a mend":            {core.Rollout{From: 1, To: 2, FromFailed: true}, ""},
		"before a failed release": {
			core.Rollout{Number: 2, From: 1, To: 2}, "`instar rollback shop -to 1` returns to revision 1",
		},
		"a rollback": {
			core.Rollout{Kind: core.RolloutRollback, From: 3, To: 2}, "`instar rollback shop -to 3` returns to revision 3",
		},
	} {
		c.rollout.Service, c.rollout.Number = "shop", cmp.Or(c.rollout.Number, svc.Rollouts)
		if got := Hint(&c.rollout, svc); got.Text != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
