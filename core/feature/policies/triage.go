package policies

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// endTriage deletes expired decisions about vulnerabilities, which then count again.
func (c *controller) endTriage(ctx context.Context, view *state.View) error {
	now := c.Now()
	over := func(r state.Reader) (ids []string) {
		for id, t := range state.Triages.All(r) {
			if !vulnerabilities.Lasts(&t, now) {
				ids = append(ids, id)
			}
		}
		return ids
	}
	if len(over(view)) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.Meta{Principal: loop.Principal, Verb: "vulnerability.end", Reason: "it has expired"}, func(tx *state.Tx) error {
		for _, id := range over(tx) {
			state.Triages.Delete(tx, id)
		}
		return nil
	})
	return err
}
