package rollout

import "github.com/instarhq/instar/core/scale"

// isKeptAtZero reports whether the service has no instance and a request cannot start one, because of an operator's
// override or a schedule. The planner runs again when that may change.
func (p *planner) isKeptAtZero() bool {
	if p.v.Scaling == nil || p.service.Count > 0 {
		return false
	}
	if o := p.v.Scaling.Override; o != nil && p.now.Before(o.Until) {
		p.wakeAt(o.Until)
		return true
	}
	bounds := scale.BoundsAt(&p.v.Scaling.Spec, p.now)
	p.wakeAt(bounds.Until)
	return bounds.Max == 0
}
