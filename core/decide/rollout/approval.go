package rollout

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
)

// approve waits until people have approved the new revision. It runs, and testers reach it through the preview.
func (p *planner) approve(r *core.Rollout) (entered bool) {
	if f := askedFailure(r); f != nil {
		return p.fail(r, f)
	}
	if f := p.permanentFailure(r); f != nil {
		return p.fail(r, f)
	}
	if f := p.forbiddenFailure(r); f != nil {
		return p.fail(r, f)
	}
	if f := p.refusal(r, r.PhaseAt); f != nil {
		return p.fail(r, f)
	}
	if !p.isApproved(r, r.PhaseAt) {
		return false
	}
	if healthy, needed := p.group(r.To).count(classHealthy), p.firstBatch(r); healthy < needed {
		p.wait("%d of %d instances of revision %d are healthy%s", healthy, needed, r.To, p.failureDetail(r.To))
		return false
	}
	if !p.enterNext(r, "approved by "+strings.Join(approvers(r), ", ")) {
		return false // it waits for its environment; a new deadline would be a write in every Plan (I14)
	}
	r.Deadline = p.now.Add(progressTimeout(p.v.spec(r.To)))
	return true
}

// refusal returns why people do not accept the new revision; nil: they do, or may still. Approvals are due since a
// time.
func (p *planner) refusal(r *core.Rollout, since time.Time) *core.Failure {
	spec := r.Current().Approval
	if spec == nil {
		return nil
	}
	for i := range r.Approvals {
		if a := &r.Approvals[i]; a.Rejected && a.Step == r.CurrentIndex() {
			return &core.Failure{Message: "rejected by " + a.By + withText(a.Reason)}
		}
	}
	if have := len(approvers(r)); have < spec.By && !p.now.Before(since.Add(spec.Within.Std())) {
		return &core.Failure{Message: fmt.Sprintf("%d of %d approvals within %s", have, spec.By, spec.Within)}
	}
	return nil
}

func withText(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// isApproved reports whether enough people have approved the current step. Approvals are due since a time.
func (p *planner) isApproved(r *core.Rollout, since time.Time) bool {
	spec := r.Current().Approval
	if spec == nil {
		return true
	}
	have := len(approvers(r))
	if have >= spec.By {
		return true
	}
	end := since.Add(spec.Within.Std())
	p.wakeAt(end)
	text := fmt.Sprintf("revision %d has %d of %d approvals, until %s",
		r.To, have, spec.By, end.UTC().Format("2006-01-02 15:04 MST"))
	p.addWait(core.Wait{Kind: core.WaitForApproval, Text: text, Advice: ": instar rollout approve " + r.ID()})
	return false
}

// approvers returns who has approved the current step.
func approvers(r *core.Rollout) (names []string) {
	for i := range r.Approvals {
		if a := &r.Approvals[i]; a.Step == r.CurrentIndex() && !a.Rejected {
			names = append(names, a.By)
		}
	}
	return names
}

// isSamePerson compares two principals. A local user has another principal at the socket of each node: "local:ann",
// "local:ann@n2".
func isSamePerson(a, b string) bool {
	if strings.HasPrefix(a, "local:") {
		a, _, _ = strings.Cut(a, "@")
		b, _, _ = strings.Cut(b, "@")
	}
	return a == b
}

// Approve adds the decision of a person about the current step of the rollout in progress.
func Approve(v View, decision core.Approval, now time.Time) (Change, error) {
	if err := checkNotDeleted(&v); err != nil {
		return Change{}, err
	}
	r := v.currentRollout()
	if r == nil || r.Current().Approval == nil {
		return Change{}, core.Errorf(core.CodeConflict, "service %q has no rollout that waits for an approval",
			v.Service.Name).
			WithObject(core.KindService, v.Service.Name).
			WithHint("`instar rollout list %s -active` shows the current one", v.Service.Name)
	}
	isDecider := func(principal string) bool { return isSamePerson(principal, decision.By) }
	if from := r.Current().Approval.From; len(from) > 0 && !decision.Rejected && !slices.ContainsFunc(from, isDecider) {
		return Change{}, core.Errorf(core.CodeDenied, "%s may not approve revision %d", decision.By, r.To).
			WithObject(core.KindRollout, r.ID()).WithHint("ask %s", strings.Join(from, " or "))
	}
	if r.Current().Approval.NotAuthor && isDecider(r.Author) && !decision.Rejected {
		return Change{}, core.Errorf(core.CodeDenied, "%s has applied revision %d, and another person must approve it",
			r.Author, r.To).WithObject(core.KindRollout, r.ID())
	}
	if !decision.Rejected && slices.ContainsFunc(approvers(r), isDecider) {
		return Change{Service: v.Service, Note: fmt.Sprintf("%s has already approved rollout %s", decision.By, r.ID())}, nil
	}
	changed := *r
	decision.Step, decision.At = r.CurrentIndex(), now.UTC().Round(0)
	changed.Approvals = append(slices.Clip(r.Approvals), decision)
	return Change{Service: v.Service, Ended: &changed}, nil
}

// checkApproved refuses a rollback to a revision that needs an approval and has never served: rollbacks need none.
func checkApproved(v *View, to int, history []core.Rollout) error {
	spec := &v.spec(to).Rollout
	inStep := slices.ContainsFunc(spec.Canary, func(s core.CanaryStep) bool { return s.Approval != nil })
	if spec.Approval == nil && !inStep || HasServed(history, to) {
		return nil
	}
	return core.Errorf(core.CodeDenied, "revision %d of service %q has never served, and needs an approval",
		to, v.Service.Name).
		WithObject(core.KindRevision, core.RevisionID(v.Service.Name, to)).
		WithHint("apply its declaration again, and let it be approved")
}
