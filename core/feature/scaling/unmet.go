package scaling

import (
	"cmp"
	"context"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// storeUnmet stores how many instances the load of a service needs beyond the room, for status, events and alerts. It
// writes only when that begins, grows or ends.
func (c *Controller) storeUnmet(ctx context.Context, svc *core.Service, instances int, room *core.ScaleRoom) {
	known := 0
	if svc.Unmet != nil {
		known = svc.Unmet.Instances
	}
	if hasEnded := instances == 0 && known > 0; instances <= known && !hasEnded {
		return
	}

	meta := core.VerbServiceUpdate.By(admission.Autoscaler, "the room for its load has changed")
	_, err := c.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		now, err := state.Services.Find(tx, svc.Name)
		if err != nil {
			return err
		}

		since := cmp.Or(now.Unmet, &core.Unplaced{Since: c.Now().UTC().Round(0)}).Since
		now.Unmet = nil
		if instances > 0 {
			now.Unmet = &core.Unplaced{Instances: instances, Since: since, Reason: cmp.Or(room.Lacks, "a suitable node")}
		}
		state.Services.Put(tx, now.Name, now)
		return nil
	})
	if err != nil && ctx.Err() == nil {
		c.log.Warn("cannot store whether the load has room, retrying", "service", svc.Name, "error", err)
	}
}

// clearUnmet ends the lack of room of services that do not scale automatically any more.
func (c *Controller) clearUnmet(ctx context.Context) {
	view := c.State.View()
	for name, svc := range state.Services.All(view) {
		if svc.Unmet != nil && state.Scalings.Seq(view, name) == 0 {
			c.storeUnmet(ctx, &svc, 0, nil)
		}
	}
}
