package compliance

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Change is a change of services, before it is made.
type Change struct {
	policy.Change
	Now      time.Time
	Services []ServiceChange
}

// ServiceChange is one service of a change.
type ServiceChange struct {
	policy.Service
	// Lenient is set for scaling and rollbacks. Such a change is refused only because of new violations: existing ones
	// must prevent neither.
	Lenient bool
	// Served is set if the service goes back to a revision that has served before. Of the policies about changes, only
	// those apply that mention rollbacks, because the others are meant for new revisions.
	Served bool
}

// hasNoMore reports whether the service keeps its revision and gets no more instances than it has, or gets its first
// ones.
func (s *ServiceChange) hasNoMore() bool {
	return s.Declared.Revision == s.Previous.Revision && (s.Declared.Count <= s.Previous.Count || s.Previous.Count == 0)
}

// EvaluateChange returns a verdict for each policy that a service would break after the change.
func (e *Evaluator) EvaluateChange(
	policies []core.Policy, exceptions []core.PolicyException, nodes []core.Node, c *Change,
) []core.PolicyVerdict {
	set := e.compile(policies)
	evaluate := func(change *policy.Change, s *policy.Service) []core.PolicyVerdict {
		return set.Evaluate(&policy.Question{
			Now: c.Now, Nodes: nodes, Exceptions: exceptions, Change: change, Services: []policy.Service{*s},
		})
	}
	var verdicts []core.PolicyVerdict
	for i := range c.Services {
		s := &c.Services[i]
		found := evaluate(&c.Change, &s.Service)
		if s.Served && len(found) > 0 {
			running := evaluate(nil, &s.Service)
			found = slices.DeleteFunc(found, func(v core.PolicyVerdict) bool {
				return !hasVerdict(running, v.Policy) && !mentionsRollbacks(policies, v.Policy)
			})
		}
		if s.Lenient && len(found) > 0 && s.Previous != nil {
			before := evaluate(nil, &policy.Service{Name: s.Name, Declared: *s.Previous, Instances: s.Instances})
			for n := range found {
				found[n].Standing = hasVerdict(before, found[n].Policy) && (found[n].Policy != core.PolicyPatched || s.hasNoMore())
			}
		}
		verdicts = append(verdicts, found...)
	}
	return verdicts
}

func hasVerdict(verdicts []core.PolicyVerdict, policy string) bool {
	return slices.ContainsFunc(verdicts, func(v core.PolicyVerdict) bool { return v.Policy == policy })
}

// mentionsRollbacks reports whether the conditions or the rule of a policy mention rollbacks.
func mentionsRollbacks(policies []core.Policy, name string) bool {
	const kind = "rollback"
	return slices.ContainsFunc(policies, func(p core.Policy) bool {
		return p.Name == name && (strings.Contains(p.Spec.Applies+p.Spec.Require, kind) ||
			p.Spec.Rule != nil && slices.Contains(p.Spec.Rule.Verbs, kind))
	})
}

// EvaluateRunning returns a verdict for each policy that a running service breaks.
func (e *Evaluator) EvaluateRunning(
	policies []core.Policy, exceptions []core.PolicyException, nodes []core.Node, services []policy.Service, now time.Time,
) []core.PolicyVerdict {
	return e.compile(policies).Evaluate(&policy.Question{
		Now: now, Nodes: nodes, Exceptions: exceptions, Services: services,
	})
}

// ActiveExceptions returns the exceptions that have not ended.
func ActiveExceptions(r state.Reader, now time.Time) []core.PolicyException {
	var out []core.PolicyException
	for _, e := range state.Exceptions.All(r) {
		if now.Before(e.Until) {
			out = append(out, e)
		}
	}
	return out
}

// Nodes returns all nodes, sorted by name. A node that is down has no targets, because their health is unknown.
func Nodes(r state.Reader) []core.Node {
	var out []core.Node
	for _, n := range state.Nodes.All(r) {
		if isDown(r, n.Name) {
			n.Targets = nil
		}
		out = append(out, n)
	}
	return out
}

func isDown(r state.Reader, node string) bool {
	status, _ := state.NodeStatuses.Get(r, node)
	return status.State == core.NodeDown
}

// copiesBehind counts the declared copies of a service's volumes that are not known to be current.
func copiesBehind(r state.Reader, service string) int {
	group, isReplicated := state.ReplicatedOf(r, service)
	behind := group.Copies - state.CurrentCopies(r, service)
	if isReplicated && isDown(r, group.Node) {
		behind++
	}
	return max(0, behind)
}

// neverDrilled is the age of a drill that has not happened.
const neverDrilled = 100 * 365 * 24 * time.Hour

func drillAge(r state.Reader, service string, now time.Time) core.Duration {
	last, _ := state.LastDrill(r, service)
	return core.Duration(min(max(now.Sub(last.Good).Truncate(time.Second), 0), neverDrilled))
}

// RunningService returns a service as it runs, and false if it has no active revision or is being deleted.
func RunningService(r state.Reader, name string, now time.Time) (policy.Service, bool) {
	svc, ok := state.Services.Get(r, name)
	if !ok || svc.Deleting || svc.Active == 0 {
		return policy.Service{}, false
	}
	out, runs := serviceWith(r, &svc, svc.Active, now)
	// Only here: a copy that is behind must keep no revision from starting.
	out.Declared.CopiesBehind = copiesBehind(r, name)
	out.Declared.DrillAge = drillAge(r, name, now)
	return out, runs
}

// StartingService returns a service with the revision that a rollout starts beside the active one, and false if there
// is none.
func StartingService(r state.Reader, name string, now time.Time) (policy.Service, bool) {
	svc, ok := state.Services.Get(r, name)
	if !ok || svc.Deleting || svc.Revision == svc.Active {
		return policy.Service{}, false
	}
	return serviceWith(r, &svc, svc.Revision, now)
}

// declaredService returns a service with one of its revisions, without instances.
func declaredService(r state.Reader, svc *core.Service, number int, now time.Time) (policy.Service, bool) {
	name := svc.Name
	revision, ok := state.Revisions.Get(r, core.RevisionID(name, number))
	if !ok {
		return policy.Service{}, false
	}
	out := policy.Service{Name: name, Declared: policy.State{
		Revision: number, Count: svc.Count, Spec: &revision.Spec, Sensitive: spec.Sensitive(Drivers{r}, &revision.Spec),
		IsContainer: state.ComputeCan(r, revision.Spec.Compute.Driver, core.CapContainers),
		Contents:    Contents(r, name, number, &revision.Spec, now),
		Signatures:  SignaturesOf(r, &revision.Spec),
	}}
	if s, scales := state.Scalings.Get(r, name); scales {
		out.Declared.Scale = &s.Spec
	}
	return out, true
}

// serviceWith returns a service with one of its revisions, and the instances of that.
func serviceWith(r state.Reader, svc *core.Service, number int, now time.Time) (policy.Service, bool) {
	out, exists := declaredService(r, svc, number, now)
	if !exists {
		return out, false
	}
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		if inst.Revision != number || inst.Desired != core.DesiredRun {
			continue
		}
		if s, reported := state.InstanceStatuses.Get(r, id); reported && !s.Phase.Over() {
			out.Instances = append(out.Instances, inst)
		}
	}
	return out, true
}

// SignaturesOf returns the signatures of a service's artifact at the last apply; nil: they were never searched.
func SignaturesOf(r state.Reader, s *core.Spec) *core.Signatures {
	found, is := state.Signatures.Get(r, core.BillID(s.Compute.Driver, s.Artifact.Origin().Digest))
	if !is {
		return nil
	}
	return &found
}

// Drivers returns the descriptions of drivers that nodes have published.
type Drivers struct{ state.Reader }

// Driver implements spec.Schemas.
func (d Drivers) Driver(kind core.DriverKind, name string) (core.Driver, bool) {
	return state.DriverOf(d.Reader, kind, name)
}

// OnePerPolicy sorts verdicts, and keeps one for each service and policy. If several revisions violate a policy, one
// that refuses counts.
func OnePerPolicy(verdicts []core.PolicyVerdict) []core.PolicyVerdict {
	rank := func(v *core.PolicyVerdict) int {
		if v.Refuses() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(verdicts, func(a, b core.PolicyVerdict) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Policy, b.Policy), cmp.Compare(rank(&a), rank(&b)))
	})
	return slices.CompactFunc(verdicts, func(a, b core.PolicyVerdict) bool {
		return a.Service == b.Service && a.Policy == b.Policy
	})
}

// NeedsSignatures reports whether a policy is about the signatures of artifacts.
func NeedsSignatures(s *core.PolicySpec) bool {
	return s.Rule != nil && s.Rule.Name == policy.RuleSignatures
}
