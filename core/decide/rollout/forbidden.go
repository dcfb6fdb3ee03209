package rollout

import "github.com/instarhq/instar/core"

// forbiddenFailure returns a failure if a policy forbids the new revision by now, for example because a vulnerability
// was found after the apply. A rollout that recreates goes on once the old revision ends: the new one may have changed
// the data.
func (p *planner) forbiddenFailure(r *core.Rollout) *core.Failure {
	if p.v.Forbids == nil || r.Recreate && r.Phase > core.RolloutProvisioning {
		return nil
	}
	if why := p.v.Forbids(p.now); why != "" {
		return &core.Failure{Message: why}
	}
	return nil
}
