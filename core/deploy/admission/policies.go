package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/policy"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// checkPolicies gives a proposal the verdicts of the policies in force, and refuses it if one denies it. Replacing and
// moving instances is never checked: a policy does not end running services.
func (g *Gate) checkPolicies(r state.Reader, p *Proposal) error {
	if tx, writes := r.(*state.Tx); writes {
		compliance.RequireUnchanged(tx)
	}
	p.Verdicts = nil
	policies := compliance.ActivePolicies(r)
	if len(policies) == 0 {
		return nil
	}
	now := g.now()
	change := p.change(r, now)
	p.unknown = unknownContents(policies, change.Services)
	p.Verdicts = compliance.OnePerPolicy(g.evaluator.EvaluateChange(policies, compliance.ActiveExceptions(r, now),
		compliance.Nodes(r), change))
	return refusal(p.Verdicts, p.Quiet || p.Kind == kindPatch) // a patch waits, and shows why
}

// AdmitRepeat checks whether policies allow to roll out a service again unchanged. Existing violations do not count.
func (g *Gate) AdmitRepeat(ctx context.Context, r state.Reader, meta core.Meta, service string) error {
	svc, err := state.Services.Find(r, service)
	if err != nil {
		return err
	}
	rev, err := state.Revisions.Find(r, core.RevisionID(service, svc.Active))
	if err != nil {
		return err
	}
	asked := NewProposal(ctx, meta)
	asked.Services = []Proposed{
		{Name: service, Action: core.ActionScale, Revision: svc.Active, Count: svc.Count, Spec: &rev.Spec, Served: true},
	}
	return g.checkPolicies(r, asked)
}

// change returns a proposal in the form for policies; r is the state before it. Admission and replays both use it.
func (p *Proposal) change(r state.Reader, now time.Time) *compliance.Change {
	change := &compliance.Change{Now: now, Change: policy.Change{
		Verb: string(p.Kind), Principal: p.Requester.principal, Role: p.Requester.role, Reason: p.Requester.Reason,
	}}
	if p.Kind == kindPatch {
		change.Verb = string(KindApply)
	}
	for s := range p.changes {
		change.Services = append(change.Services, p.changed(r, s, now))
	}
	return change
}

// isLenient reports whether violations that a service has already do not refuse a change. A rollback to a revision
// whose rollout never got the traffic is a deploy under another name.
func (p *Proposal) isLenient(r state.Reader, s *Proposed) bool {
	if p.Kind != KindRollback {
		return p.Kind == kindPatch || s.Action == core.ActionScale
	}
	return s.Served || !slices.ContainsFunc(RolloutsOf(r, s.Name),
		func(past core.Rollout) bool { return past.To == s.Revision })
}

// RolloutsOf returns the stored rollouts of a service.
func RolloutsOf(r state.Reader, service string) (history []core.Rollout) {
	for _, past := range state.Rollouts.By(r, state.ByService, service) {
		history = append(history, past)
	}
	return history
}

// unknownContents returns, by service, why a policy about vulnerabilities cannot be evaluated.
func unknownContents(policies []core.Policy, services []compliance.ServiceChange) map[string]string {
	if !slices.ContainsFunc(policies, func(p core.Policy) bool {
		return p.Spec.Rule != nil && p.Spec.Rule.Name == "vulnerabilities" && !p.Spec.Rule.Known
	}) {
		return nil
	}
	out := map[string]string{}
	for i := range services {
		if reasons := services[i].Declared.Contents().Unknown; len(reasons) > 0 {
			out[services[i].Name] = strings.Join(reasons, "; ")
		}
	}
	return out
}

// changed returns a proposed service in the form for policies.
func (p *Proposal) changed(r state.Reader, s *Proposed, at time.Time) compliance.ServiceChange {
	schemas := compliance.Drivers{Reader: r}
	out := compliance.ServiceChange{Lenient: p.isLenient(r, s), Served: p.Kind == KindRollback && s.Served}
	out.Service = policy.Service{Name: s.Name, Declared: policy.State{
		Revision: s.Revision, Count: s.Count, Spec: s.Spec, Scale: s.scale, Sensitive: spec.Sensitive(schemas, s.Spec),
		Contents:   compliance.Contents(r, s.Name, s.Revision, s.Spec, at),
		Signatures: p.Signatures.of(r, s.Spec), IsContainer: state.ComputeCan(r, s.Spec.Compute.Driver, core.CapContainers),
	}}
	now, runs := compliance.RunningService(r, s.Name, at)
	if !runs {
		out.Differences = spec.Diff(nil, s.Spec, out.Declared.Sensitive)
		return out
	}
	out.Previous, out.Declared.DrillAge = &now.Declared, now.Declared.DrillAge
	if s.Revision == now.Declared.Revision {
		out.Instances = now.Instances
	}
	if s.scale == nil && s.Action == core.ActionScale {
		out.Declared.Scale = now.Declared.Scale
	}
	out.Differences = differences(schemas, &now.Declared, &out.Declared)
	return out
}

// AddVerdicts adds the verdicts of policies to a plan.
func (p *Proposal) AddVerdicts(plan *core.Plan) {
	p.addWarnings(plan)
	for i := range plan.Services {
		sp := &plan.Services[i]
		if reason := p.unknown[sp.Service]; reason != "" {
			sp.Warnings = append(sp.Warnings, "it is not known whether it has vulnerabilities: "+reason)
		}
		for j := range p.Verdicts {
			v := &p.Verdicts[j]
			if v.Service != sp.Service {
				continue
			}
			sp.Policies = append(sp.Policies, *v)
			if v.Level != core.PolicyObserves {
				sp.Warnings = append(sp.Warnings, v.Sentence())
			}
		}
	}
}

// refused is the error of a change that a policy refuses.
type refused struct {
	err    *core.Error
	denied []core.PolicyVerdict
	quiet  bool // it is not stored
}

func (e *refused) Error() string { return e.err.Error() }

// Unwrap returns the core.Error.
func (e *refused) Unwrap() error { return e.err }

// IsRefusal reports whether policies have refused a change.
func IsRefusal(err error) bool {
	var r *refused
	return errors.As(err, &r)
}

// refusal returns the error of verdicts that refuse a change; nil: none does.
func refusal(verdicts []core.PolicyVerdict, quiet bool) error {
	var denied []core.PolicyVerdict
	for i := range verdicts {
		if verdicts[i].Refuses() {
			denied = append(denied, verdicts[i])
		}
	}
	if len(denied) == 0 {
		return nil
	}
	first := &denied[0]
	text := fmt.Sprintf("service %q: %s", first.Service, first.Sentence())
	switch more := len(denied) - 1; more {
	case 0:
	case 1:
		text += fmt.Sprintf("; and service %q: %s", denied[1].Service, denied[1].Sentence())
	default:
		text += fmt.Sprintf("; and %d more, see `instar plan`", more)
	}
	return &refused{
		denied: denied, quiet: quiet,
		err: core.Errorf(core.CodeRefused, "%s", text).WithObject(core.KindPolicy, first.Policy).
			WithHint("`%s` shows the policy; to create an exception: %s", core.Command("policy show", first.Policy),
				exceptionCommands(denied)),
	}
}

// exceptionCommands returns the commands that create all necessary exceptions, so that in an emergency one attempt is
// enough.
func exceptionCommands(denied []core.PolicyVerdict) string {
	const most = 5
	commands := make([]string, 0, most)
	for i := range denied[:min(most, len(denied))] {
		commands = append(commands,
			fmt.Sprintf("`instar policy except %s %s -for 24h -reason TEXT`", denied[i].Policy, denied[i].Service))
	}
	if len(denied) == 1 {
		return commands[0]
	}
	return strings.Join(commands, ", ") + ", then repeat the change"
}

// sameRefusal is the time for which a repeated refusal is not written again, because pipelines and automatic scaling
// retry often.
const sameRefusal = time.Hour

// StoreRefusal writes a refusal by policies into the log. The refusal is valid even if that fails.
func (g *Gate) StoreRefusal(ctx context.Context, meta core.Meta, err error) {
	var r *refused
	if !errors.As(err, &r) || r.quiet {
		return
	}
	note := core.VerbPolicyRefuse.By(meta.Principal, meta.Reason)
	_, _ = g.state.Update(ctx, note, func(tx *state.Tx) error {
		now := g.now().UTC().Round(0)
		for i := range r.denied {
			v := &r.denied[i]
			is := core.PolicyRefusal{
				Format: core.Format, Policy: v.Policy, Version: v.Version, Service: v.Service, Verb: meta.Verb,
				By: meta.Principal, Message: v.Message, At: now,
			}
			if v.Failure != "" {
				is.Message = v.Failure
			}
			id := core.RefusalID(v.Policy, v.Service, meta.Principal)
			was, known := state.Refusals.Get(tx, id)
			if since := now.Sub(was.At); known && since.Abs() < sameRefusal {
				was.At, was.Message = now, is.Message
				if was == is {
					continue
				}
			}
			state.Refusals.Put(tx, id, is)
		}
		return nil
	})
}

// differences returns the differences between two states of a service, including the count.
func differences(schemas spec.Schemas, was, is *policy.State) []core.Diff {
	out := spec.Diff(was.Spec, is.Spec, spec.Sensitive(schemas, was.Spec, is.Spec))
	if was.Count != is.Count {
		out = append(out, core.Diff{Path: "count", Old: fmt.Sprint(was.Count), New: fmt.Sprint(is.Count)})
	}
	return out
}
