package agent

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk"
)

// reportDrift reports that the route in the data plane was changed from outside instar. The agent then applies it
// again.
func (c *carrier) reportDrift(seen *sdk.Observation) {
	if c.has == nil || c.isDrifting() {
		return
	}
	difference := differs(c.has, seen)
	if difference == nil {
		return // the desired route has changed: the addresses of instances
	}
	c.status.Drift = &core.RouteDrift{Drift: core.Drift{Message: difference.Error(), Since: time.Now().UTC()}}
	c.report()
}

// isDrifting reports whether a change from outside has not been corrected yet.
func (c *carrier) isDrifting() bool { return c.status.Drift != nil && c.status.Drift.Repaired.IsZero() }

// endDrift records that the data plane has the desired route again, and which changes the driver itself has corrected.
func (c *carrier) endDrift(seen *sdk.Observation) {
	if c.isDrifting() {
		drift := *c.status.Drift // a copy, because the reporter may use the old one
		drift.Repaired = time.Now().UTC()
		c.status.Drift = &drift
	}
	if seen == nil || seen.Drift == nil || len(seen.Drift.Changes) == 0 {
		return
	}
	message := strings.Join(seen.Drift.Changes, "; ")
	if d := c.status.Drift; d == nil || d.Message != message && d.Since.Before(seen.Drift.Since) {
		c.status.Drift = &core.RouteDrift{
			Drift: core.Drift{Message: message, Since: seen.Drift.Since}, Repaired: seen.Drift.Since,
		}
	}
}
