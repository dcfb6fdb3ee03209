package policies

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop"
	"github.com/instarhq/instar/core/state/vulnerabilities"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	// every is how often all services are checked without a change, because some policies depend on the time.
	every = time.Minute
	// rest is the shortest pause between two rounds.
	rest = 500 * time.Millisecond
	// maxChanges limits the violations that one transaction writes.
	maxChanges = 2000
	// keepRefusals is how long the newest refusal of a service stays as an object. The log has all of them.
	keepRefusals = 7 * 24 * time.Hour
)

// Loops returns the loop over policies.
func (*Feature) Loops() []loop.Loop {
	return []loop.Loop{{
		Name: "policies",
		Watches: []core.Kind{
			core.KindPolicySet, core.KindNode, core.KindAssessment, core.KindMatching, core.KindTriage,
			core.KindSignatures, core.KindService, core.KindScaling, core.KindInstance, core.KindInstanceStatus,
			core.KindVolumeReplica, core.KindNodeStatus, core.KindBackupRepository,
		},
		Writes: []core.Kind{
			core.KindViolation, core.KindException, core.KindRefusal, core.KindTriage, core.KindPolicySet,
		},
		Every: every,
		Pause: rest,
		Retry: retry.Backoff{First: rest, Most: every},
		Start: func(term *loop.Term) loop.Reconciler { return &controller{Term: term} },
	}}
}

type controller struct {
	*loop.Term
	evaluator compliance.Evaluator
}

// Round deletes what has expired, and updates the violations of the services that are due.
func (c *controller) Round(ctx context.Context, due loop.Due) (time.Duration, error) {
	view := c.State.View()
	if err := errors.Join(c.end(ctx, view), c.endTriage(ctx, view)); err != nil {
		return 0, err
	}
	if err := c.updateViolations(ctx, dueServices(c.State.View(), due)); err != nil {
		return 0, err
	}
	return c.nextEnd(), nil
}

// nextEnd returns the time until the next exception or decision ends, at most every.
func (c *controller) nextEnd() time.Duration {
	now, next := c.Now(), every
	for _, e := range state.Exceptions.All(c.State.View()) {
		next = min(next, e.Until.Sub(now))
	}
	for _, t := range state.Triages.All(c.State.View()) {
		if !t.Until.IsZero() {
			next = min(next, t.Until.Sub(now))
		}
	}
	return max(next, rest)
}

// dueServices returns the services that a round must check.
func dueServices(view *state.View, due loop.Due) map[string]bool {
	names, all := map[string]bool{}, due.All
	for _, change := range due.Changes {
		switch change.Kind {
		case core.KindService, core.KindScaling, core.KindInstance, core.KindInstanceStatus:
			names[change.Service] = true
		default:
			all = true
		}
	}
	if all {
		for name := range state.Services.All(view) {
			names[name] = true
		}
		for _, v := range state.Violations.All(view) {
			names[v.Service] = true
		}
	}
	return names
}

// updateViolations evaluates the policies for services, and writes the violations that have changed.
func (c *controller) updateViolations(ctx context.Context, names map[string]bool) error {
	changed := map[string]bool{}
	for _, t := range c.transitions(c.State.View(), names) {
		changed[t.service] = true
		if len(changed) == maxChanges {
			break
		}
	}
	if len(changed) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbPolicyObserve.By(loop.Principal, ""), func(tx *state.Tx) error {
		for _, t := range c.transitions(tx, changed) {
			if t.now == nil {
				state.Violations.Delete(tx, t.id)
			} else {
				state.Violations.Put(tx, t.id, *t.now)
			}
		}
		return nil
	})
	if err == nil && len(changed) == maxChanges {
		return c.updateViolations(ctx, names)
	}
	return err
}

// transition is a violation that begins, ends, or now concerns another revision or version of the policy.
type transition struct {
	id, service string
	now         *core.PolicyViolation // nil: it has ended
}

// transitions compares the results of the policies with the stored violations.
func (c *controller) transitions(r state.Reader, names map[string]bool) []transition {
	now := c.Now().UTC().Round(0)
	found := c.violations(r, names, now)
	var out []transition
	for id, was := range state.Violations.All(r) {
		if v, still := found[id]; names[was.Service] && !still {
			out = append(out, transition{id: id, service: was.Service})
		} else if still {
			v.Since = was.Since
			if v.Version != was.Version || v.Revision != was.Revision || v.Level != was.Level || v.Exception != was.Exception {
				out = append(out, transition{id: id, service: was.Service, now: &v})
			}
			delete(found, id)
		}
	}
	for id, v := range found {
		out = append(out, transition{id: id, service: v.Service, now: &v})
	}
	slices.SortFunc(out, func(a, b transition) int { return strings.Compare(a.id, b.id) })
	return out
}

// violations evaluates the policies for the revisions of which instances start: that of a rollout, and the active one.
// If both violate a policy, the violation names the active one.
func (c *controller) violations(r state.Reader, names map[string]bool, now time.Time) map[string]core.PolicyViolation {
	found := map[string]core.PolicyViolation{}
	policies := compliance.ActivePolicies(r)
	if len(policies) == 0 {
		return found
	}
	exceptions, nodes := compliance.ActiveExceptions(r, now), compliance.Nodes(r)
	for _, read := range []func(state.Reader, string, time.Time) (policy.Service, bool){
		compliance.StartingService, compliance.RunningService,
	} {
		var services []policy.Service
		revisions := map[string]int{}
		for name := range names {
			if s, has := read(r, name, now); has {
				services, revisions[name] = append(services, s), s.Declared.Revision
			}
		}
		for _, v := range c.evaluator.EvaluateRunning(policies, exceptions, nodes, services, now) {
			found[core.ViolationID(v.Policy, v.Service)] = violation(&v, revisions[v.Service], now)
		}
	}
	return found
}

func violation(v *core.PolicyVerdict, revision int, since time.Time) core.PolicyViolation {
	out := core.PolicyViolation{
		Format: core.Format, Policy: v.Policy, Version: v.Version, Service: v.Service, Revision: revision, Level: v.Level,
		Message: v.Message, Since: since, Exception: v.Exception,
	}
	if v.Failure != "" {
		out.Message = "it cannot be evaluated: " + v.Failure
	}
	return out
}

// end deletes expired exceptions and old refusals.
func (c *controller) end(ctx context.Context, view *state.View) error {
	now := c.Now()
	over := func(r state.Reader) (exceptions, refusals []string) {
		for id, e := range state.Exceptions.All(r) {
			if !now.Before(e.Until) {
				exceptions = append(exceptions, id)
			}
		}
		for id, f := range state.Refusals.All(r) {
			if p, ok := state.Policies.Get(r, f.Policy); !ok || !p.Deleted.IsZero() || now.Sub(f.At) > keepRefusals {
				refusals = append(refusals, id)
			}
		}
		return exceptions, refusals
	}
	if exceptions, refusals := over(view); len(exceptions)+len(refusals) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.VerbPolicyEnd.By(loop.Principal, "it has expired"), func(tx *state.Tx) error {
		exceptions, refusals := over(tx)
		for _, id := range exceptions {
			state.Exceptions.Delete(tx, id)
		}
		for _, id := range refusals {
			state.Refusals.Delete(tx, id)
		}
		if len(exceptions) > 0 {
			compliance.MarkChanged(tx, now)
		}
		return nil
	})
	return err
}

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
	_, err := c.State.Update(ctx, core.VerbVulnerabilityEnd.By(loop.Principal, "it has expired"),
		func(tx *state.Tx) error {
			for _, id := range over(tx) {
				state.Triages.Delete(tx, id)
			}
			return nil
		})
	return err
}
