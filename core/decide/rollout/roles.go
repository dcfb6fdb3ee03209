package rollout

import (
	"slices"

	"github.com/instarhq/instar/core"
)

// role says what the planner does with a revision. The instances of a revision without a role drain.
type role struct {
	count   int  // how many instances the revision should have
	drains  bool // its instances must end before those of another revision start
	frozen  bool // count does not apply: none is created, and only a rolling step drains some
	pooled  bool // it has a pool in the routes that it declares
	serves  bool // its pools get requests
	preview bool // its pools get requests with the preview header, also if it does not serve
}

// assignRoles returns the role of each revision in the current step of the rollout.
func (p *planner) assignRoles() map[int]role {
	roles := map[int]role{}
	if p.service.Deleting {
		return roles
	}
	defer p.addPinnedRoles(roles)
	defer p.addWarmRole(roles)
	serving := role{count: p.service.Count, pooled: true, serves: true}
	r := p.currentRollout()
	if r == nil {
		if p.service.Active != 0 {
			roles[p.service.Active] = serving
		}
		return roles
	}
	switch r.Phase {
	case core.RolloutProvisioning, core.RolloutVerifying, core.RolloutApproving:
		preview := p.hasPreview(r)
		roles[r.To] = role{
			count: p.countBeforeSwitch(r), pooled: preview, preview: preview,
			frozen: p.startsLater(r),
		}
		if r.Recreate && r.Phase == core.RolloutVerifying {
			roles[r.From] = role{drains: true, pooled: true, serves: true} // its pool is empty: the routes hold requests
		} else {
			p.addOldRoles(r, roles)
		}
	case core.RolloutCanary:
		p.addOldRoles(r, roles)
		serving.preview = true
		roles[r.To] = serving
	case core.RolloutRollingBack:
		serving.count = r.FromCount
		roles[r.From] = serving
	default:
		roles[r.To] = serving
	}
	switch step := r.Current(); {
	case r.Phase < core.RolloutSwitching:
	case step.Replace:
		for _, revision := range replacedRevisions(r) {
			roles[revision] = role{frozen: true, pooled: true, serves: true}
		}
	case step.Recreate:
	case r.Phase == core.RolloutRollingBack:
		roles[r.To] = role{frozen: true}
	case step.Keep:
		if r.From != 0 && (r.AbortAsked != "" || canStayWarm(p.v.spec(r.From))) {
			roles[r.From] = role{count: p.keptCount(r), pooled: true}
		}
	}
	return roles
}

// keptCount returns how many instances From has after the switch. No instance of a blocked artifact starts only to be
// warm.
func (p *planner) keptCount(r *core.Rollout) int {
	if p.v.FromBlocked && r.AbortAsked == "" {
		return min(r.FromCount, p.group(r.From).expected())
	}
	return r.FromCount
}

// addOldRoles lets the old revisions serve until the switch. From has as many instances as the other old revisions
// lack.
func (p *planner) addOldRoles(r *core.Rollout, roles map[int]role) {
	if r.From == 0 {
		return
	}
	count, least := r.FromCount-p.drainedBeforeFirstBatch(r), 0
	for _, revision := range r.Others {
		roles[revision] = role{frozen: true, pooled: true, serves: true}
		count -= p.group(revision).healthy()
		if !p.hasRoutesOf(revision, r.From) {
			least = min(r.FromCount, p.group(r.From).healthy())
		}
	}
	roles[r.From] = role{count: max(count, least), pooled: true, serves: true}
}

// hasRoutesOf reports whether a revision serves every route of another one, so that its instances can replace those of
// the other.
func (p *planner) hasRoutesOf(revision, other int) bool {
	routes := p.v.spec(revision).Routes
	for i := range p.v.spec(other).Routes {
		name := p.v.spec(other).Routes[i].Name
		if !slices.ContainsFunc(routes, func(r core.RouteSpec) bool { return r.Name == name }) {
			return false
		}
	}
	return true
}

// hasPreview reports whether the routes have a preview of To: from the time when its first batch is healthy.
func (p *planner) hasPreview(r *core.Rollout) bool {
	if !r.Current().Preview || p.service.Count == 0 || p.hasTasksLeft(r) {
		return false
	}
	if p.group(r.To).count(classHealthy) >= p.firstBatch(r) {
		return true
	}
	for i := range p.v.Routes {
		for _, pool := range p.v.Routes[i].Pools {
			if pool.Revision == r.To && (pool.Preview || !isEarly(pool)) {
				return true
			}
		}
	}
	return false
}
