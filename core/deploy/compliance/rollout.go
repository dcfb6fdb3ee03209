package compliance

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/state"
)

// EvaluateRollout returns the verdict of a policy about services that would refuse the new revision of a rollout now,
// and false if none would. If lenient is set, a policy that the old revision violates, too, does not count.
func (e *Evaluator) EvaluateRollout(
	r state.Reader, rollout *core.Rollout, lenient bool, now time.Time,
) (core.PolicyVerdict, bool) {
	policies := slices.DeleteFunc(ActivePolicies(r), func(p core.Policy) bool { return p.Spec.Level != core.PolicyDenies })
	if len(policies) == 0 {
		return core.PolicyVerdict{}, false
	}
	svc, _ := state.Services.Get(r, rollout.Service)
	exceptions, nodes := ActiveExceptions(r, now), Nodes(r)
	evaluate := func(revision int) []core.PolicyVerdict {
		s, exists := declaredService(r, &svc, revision, now)
		if !exists {
			return nil
		}
		read := s.Declared.Contents
		s.Declared.Contents = func() policy.Contents {
			contents := read()
			contents.Unknown = nil // after each import of advisories, all artifacts are unknown for a moment
			return contents
		}
		return e.EvaluateRunning(policies, exceptions, nodes, []policy.Service{s}, now)
	}
	denied := policy.Denied(evaluate(rollout.To))
	if lenient && len(denied) > 0 {
		standing := evaluate(rollout.From)
		denied = slices.DeleteFunc(denied, func(v core.PolicyVerdict) bool { return hasVerdict(standing, v.Policy) })
	}
	if len(denied) == 0 {
		return core.PolicyVerdict{}, false
	}
	return denied[0], true
}
