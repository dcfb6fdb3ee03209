package policies

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/state"
)

// maxCases is the maximum number of cases in the result of a replay.
const maxCases = 1000

// Replay reads the log and returns the past changes of services that policies would have refused. It ignores
// exceptions, because they were made for the policies of that time. It writes nothing.
func (f *Feature) Replay(ctx context.Context, request core.ReplayRequest) (core.PolicyReplay, error) {
	policies, err := f.policiesToReplay(&request)
	if err != nil {
		return core.PolicyReplay{}, err
	}
	head := f.History.Seq()
	from, err := f.State.SeqAt(ctx, f.Now().Add(-request.Since.Std()))
	if err != nil && !core.IsNotFound(err) { // not found: the log is younger
		return core.PolicyReplay{}, err
	}
	p := &replay{policies: policies, today: f.State.View()}
	p.out.Found = []core.ReplayedCase{}
	if from == head {
		return p.out, nil
	}
	p.past, err = f.State.PastAt(ctx, from, core.KindRoute, core.KindRouteStatus)
	if err != nil {
		return p.out, fmt.Errorf("replay policies: %w", err)
	}
	for record, err := range f.History.Changes(ctx, from) {
		if err != nil {
			return p.out, fmt.Errorf("replay policies: %w", err)
		}
		p.out.Records++
		if p.out.Since.IsZero() {
			p.out.Since = record.Txn.Meta.Time
		}
		if err := p.record(&record); err != nil {
			return p.out, fmt.Errorf("replay record %d: %w", record.Seq, err)
		}
		if record.Seq >= head {
			break
		}
	}
	return p.out, nil
}

// policiesToReplay returns the policies of a request.
func (f *Feature) policiesToReplay(request *core.ReplayRequest) ([]core.Policy, error) {
	if request.Since <= 0 {
		return nil, core.Errorf(core.CodeInvalid, "a replay needs its length").WithHint("-since 90d")
	}
	view := f.State.View()
	switch {
	case request.Name != "":
		p, err := findPolicy(view, request.Name)
		return []core.Policy{p}, err
	case len(request.Policies) == 0:
		return compliance.ActivePolicies(view), nil
	}
	declared, err := admitPolicies(request.Policies)
	if err != nil {
		return nil, err
	}
	plan, err := planPolicies(view, declared)
	var out []core.Policy
	for i := range plan.Policies {
		c := &plan.Policies[i]
		out = append(out, core.Policy{Name: c.Name, Version: c.To, Spec: specOf(declared, c.Name)})
	}
	return out, err
}

// replay evaluates policies for past changes.
type replay struct {
	out       core.PolicyReplay
	past      *state.Past // the state before the current record
	today     state.Reader
	policies  []core.Policy
	evaluator compliance.Evaluator
}

// record evaluates the changes of services in a record, as admission has seen them.
func (p *replay) record(record *core.Record) error {
	before := p.past.View()
	if err := p.past.Apply(*record); err != nil {
		return err
	}
	after := p.past.View()
	change := admission.RecordedChange(before, after, record)
	if change == nil || record.Seq == 1 { // the first record is the initial state, not a change
		return nil
	}
	for i := range change.Services {
		// The current signatures count, because the artifact has not changed. For a deleted one those in the log count.
		declared := &change.Services[i].Declared
		declared.Signatures = cmp.Or(compliance.SignaturesOf(p.today, declared.Spec),
			compliance.SignaturesOf(after, declared.Spec))
	}
	p.add(record, compliance.OnePerPolicy(p.evaluator.EvaluateChange(p.policies, nil, compliance.Nodes(before), change)))
	return nil
}

// add counts a change with its verdicts.
func (p *replay) add(record *core.Record, verdicts []core.PolicyVerdict) {
	p.out.Changes++
	refused, meta := false, &record.Txn.Meta
	for _, v := range verdicts {
		refused = refused || v.Refuses()
		if len(p.out.Found) == maxCases {
			p.out.More++
			continue
		}
		p.out.Found = append(p.out.Found, core.ReplayedCase{
			Seq: record.Seq, Time: meta.Time, Verb: meta.Verb, By: meta.Principal, Verdict: v,
		})
	}
	if refused {
		p.out.Refused++
	}
}

// Versions returns all versions of a policy, newest first, also of a deleted one.
func (f *Feature) Versions(ctx context.Context, name string) ([]core.PolicyVersion, error) {
	var out []core.PolicyVersion
	for at := f.History.Seq(); at > 0; {
		object, err := f.History.Get(ctx, core.KindPolicy, name, at)
		if core.IsNotFound(err) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("policy %q as of record %d: %w", name, at, err)
		}
		v := core.PolicyVersion{Seq: object.Seq}
		if err := json.Unmarshal(object.Value, &v.Policy); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "policy %q as of record %d: %w", name, object.Seq, err)
		}
		record, err := f.History.Record(ctx, object.Seq)
		if err != nil {
			return nil, fmt.Errorf("record %d: %w", object.Seq, err)
		}
		v.Reason = record.Txn.Meta.Reason
		out, at = append(out, v), object.Seq-1
	}
	if len(out) == 0 {
		return nil, core.Errorf(core.CodeNotFound, "no policy was ever named %q", name).
			WithObject(core.KindPolicy, name).WithHint("`instar policy list` lists the policies in force")
	}
	return out, nil
}
