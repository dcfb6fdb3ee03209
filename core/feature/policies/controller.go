// Package policies is the leader's loop over policies. It writes a violation when a running service does not comply
// with a policy, and deletes it when the service complies again. It also deletes exceptions at their end. It never
// changes running services.
package policies

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/retry"
)

const (
	principal = "controller"
	// every is how often all services are checked without a change, because some policies depend on the time.
	every = time.Minute
	// rest is the shortest pause between two rounds.
	rest = 500 * time.Millisecond
	// maxChanges limits the violations that one transaction writes.
	maxChanges = 2000
	// keepRefusals is how long the newest refusal of a service stays as an object. The log has all of them.
	keepRefusals = 7 * 24 * time.Hour
)

// Config is what a Controller needs. State is required.
type Config struct {
	State  *state.State
	Now    func() time.Time // nil: time.Now
	Logger hclog.Logger     // nil: none
}

// Controller runs while its node is the leader.
type Controller struct {
	Config
	log       hclog.Logger
	evaluator compliance.Evaluator
}

// New returns a controller.
func New(config Config) *Controller {
	c := &Controller{Config: config, log: config.Logger}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.log == nil {
		c.log = hclog.NewNullLogger()
	}
	c.log = c.log.Named("policies")
	return c
}

// Run runs until ctx ends, and returns its error.
func (c *Controller) Run(ctx context.Context) error {
	watch := c.State.Watch()
	defer watch.Stop()
	if err := c.State.Ready(ctx); err != nil {
		return err
	}
	due, again := scope{all: true}, retry.Backoff{First: rest, Most: every}
	for {
		if err := c.round(ctx, due); err != nil && ctx.Err() == nil {
			c.log.Warn("cannot write violations, retrying", "error", err)
		} else {
			due = scope{}
			again.Reset()
		}
		if err := again.Wait(ctx); err != nil {
			return err
		}
		for !due.due() {
			wait := time.NewTimer(min(every, c.nextEnd()))
			select {
			case <-watch.Changed():
				due.add(watch.Take())
			case <-wait.C:
				due.all = true
			case <-ctx.Done():
			}
			wait.Stop()
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
}

// nextEnd returns the time until the next exception or decision ends, at most every.
func (c *Controller) nextEnd() time.Duration {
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

// scope has the services that must be checked in the next round.
type scope struct {
	all      bool
	services map[string]bool
}

func (s *scope) due() bool { return s.all || len(s.services) > 0 }

func (s *scope) add(changes []state.Change) {
	for i := range changes {
		switch change := &changes[i]; change.Kind {
		case core.KindPolicySet, core.KindNode, core.KindRecovery, core.KindAssessment, core.KindMatching, core.KindTriage, core.KindSignatures:
			s.all = true
		case core.KindService, core.KindScaling, core.KindInstance, core.KindInstanceStatus:
			if s.services == nil {
				s.services = map[string]bool{}
			}
			s.services[change.Service] = true
		}
	}
}

// round evaluates the policies for services, and updates their violations.
func (c *Controller) round(ctx context.Context, due scope) error {
	view := c.State.View()
	if state.IsFrozen(view) {
		return nil
	}
	if err := errors.Join(c.end(ctx, view), c.endTriage(ctx, view)); err != nil {
		return err
	}
	view = c.State.View()
	names := due.services
	if due.all {
		names = map[string]bool{}
		for name := range state.Services.All(view) {
			names[name] = true
		}
		for _, v := range state.Violations.All(view) {
			names[v.Service] = true
		}
	}
	changed := map[string]bool{}
	for _, t := range c.transitions(view, names) {
		if changed[t.service] = true; len(changed) == maxChanges {
			break
		}
	}
	if len(changed) == 0 {
		return nil
	}
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "policy.observe"}, func(tx *state.Tx) error {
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
		return c.round(ctx, due)
	}
	return err
}

// transition is a violation that begins, ends, or now concerns another revision or version of the policy.
type transition struct {
	id, service string
	now         *core.PolicyViolation // nil: it has ended
}

// transitions compares the results of the policies with the stored violations.
func (c *Controller) transitions(r state.Reader, names map[string]bool) []transition {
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

// violations evaluates the policies for the revisions of which instances start: that of a rollout, and the active one. If both violate a
// policy, the violation names the active one.
func (c *Controller) violations(r state.Reader, names map[string]bool, now time.Time) map[string]core.PolicyViolation {
	found := map[string]core.PolicyViolation{}
	policies := compliance.ActivePolicies(r)
	if len(policies) == 0 {
		return found
	}
	exceptions, nodes := compliance.ActiveExceptions(r, now), compliance.Nodes(r)
	for _, read := range []func(state.Reader, string, time.Time) (policy.Service, bool){compliance.StartingService, compliance.RunningService} {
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
func (c *Controller) end(ctx context.Context, view *state.View) error {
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
	_, err := c.State.Update(ctx, core.Meta{Principal: principal, Verb: "policy.end", Reason: "it has expired"}, func(tx *state.Tx) error {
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
