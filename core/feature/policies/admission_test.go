package policies_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/coretest"
	"github.com/instarhq/instar/core/state"
)

// bans is a policy that refuses artifacts with a letter in their source.
func bans(letter string, level core.PolicyLevel) core.DeclaredPolicy {
	return core.DeclaredPolicy{Name: "no-" + letter, Spec: core.PolicySpec{
		Level: level, Require: fmt.Sprintf("!service.artifact.source.contains('%s')", letter),
		Message: "no " + letter + " here",
	}}
}

// mustApply puts policies in force.
func mustApply(t *testing.T, o *leader, declared ...core.DeclaredPolicy) {
	t.Helper()
	if _, err := o.policies.Apply(t.Context(), core.Meta{Principal: "local:ann", Verb: "policy.apply"}, declared,
		nil); err != nil {
		t.Fatal(err)
	}
}

// A refusal names the policy, the reason and the command for an exception. It is logged once. With an exception the
// same change is accepted.
func TestPoliciesRefuseChanges(t *testing.T) {
	o, now := served(t), time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	o.now = func() time.Time { return now }
	meta := core.Meta{Principal: "token:ci", Verb: "service.apply"}
	mustApply(t, o, bans("x", core.PolicyDenies), bans("y", core.PolicyWarns), bans("z", core.PolicyObserves))

	plan, err := o.Plan(t.Context(), meta, declare("xyz"))
	if err != nil || !plan.Refused() || len(plan.Services[0].Policies) != 3 || len(plan.Services[0].Warnings) != 2 {
		t.Fatalf("plan %+v, %v", plan, err)
	}
	if len(refusals(o)) != 0 {
		t.Error("a plan counts as a refusal")
	}
	for range 3 {
		_, err = o.Apply(t.Context(), meta, declare("xyz"), nil)
		e, ok := core.AsError(err)
		if !ok || e.Code != core.CodeRefused || !strings.Contains(e.Message, `"no-x" refuses the change: no x here`) ||
			!strings.Contains(e.Hint, "instar policy except no-x shop") {
			t.Fatalf("apply: %#v", err)
		}
		now = now.Add(time.Minute)
	}
	if all := refusals(o); len(all) != 1 || all[0].By != "token:ci" || all[0].At.After(now.Add(-2*time.Minute)) {
		t.Errorf("refusals: %+v", all)
	}

	reason := core.Meta{Principal: "local:ann", Verb: "policy.except", Reason: "hotfix"}
	if _, err := o.policies.Except(t.Context(), core.Meta{Principal: "local:ann", Verb: "policy.except"}, "no-x",
		"shop", time.Hour); core.CodeOf(err) != core.CodeInvalid {
		t.Errorf("an exception without a reason: %v", err)
	}
	made, err := o.policies.Except(t.Context(), reason, "no-x", "shop", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	now = now.Add(time.Hour)
	if _, err := o.Apply(t.Context(), meta, declare("xyz"), nil); core.CodeOf(err) != core.CodeRefused {
		t.Errorf("after its end: %v", err)
	}
	now = now.Add(-time.Minute)
	applied, err := o.Apply(t.Context(), meta, declare("xyz"), nil)
	if err != nil || applied.Plan.Services[0].Policies[0].Exception != made.Exception.ID {
		t.Errorf("with an exception: %+v, %v", applied, err)
	}
}

func refusals(o *leader) (out []core.PolicyRefusal) {
	for _, r := range state.Refusals.All(o.state.View()) {
		out = append(out, r)
	}
	return out
}

// A new policy prevents neither scaling nor a rollback, if the service breaks the policy already.
func TestOldViolationsHoldNothingBack(t *testing.T) {
	ctx, meta := t.Context(), core.Meta{Principal: "local:ann", Verb: "test"}
	count := core.DeclaredPolicy{
		Name: "few", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.count <= 4"},
	}
	broken := core.DeclaredPolicy{
		Name: "broken", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.env[7].name == ''"},
	}
	reasons := core.DeclaredPolicy{
		Name: "reasons", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "change.reason != ''"},
	}
	rollbacks := core.DeclaredPolicy{
		Name: "reasons", Spec: core.PolicySpec{
			Level: core.PolicyDenies, Applies: "change.verb == 'rollback'", Require: "change.reason != ''",
		},
	}
	scale := func(to int) func(*leader) error {
		return func(o *leader) error {
			_, err := o.Scale(ctx, meta.WithVerb(core.VerbServiceScale), "shop", to)
			return err
		}
	}
	rollback := func(o *leader) error { _, err := o.Rollback(ctx, meta, "shop", 1); return err }
	for name, c := range map[string]struct {
		policy  core.DeclaredPolicy
		change  func(*leader) error
		refused bool
	}{
		"scaling what breaks it already":        {bans("t", core.PolicyDenies), scale(3), false},
		"scaling beyond the allowed count":      {count, scale(5), true},
		"scaling within":                        {count, scale(4), false},
		"scaling with a policy that has failed": {broken, scale(3), false},
		"applying with a policy that fails": {
			broken, func(o *leader) error { _, err := o.Apply(ctx, meta, declare("new"), nil); return err }, true,
		},
		"back to what breaks it, as what serves":  {bans("o", core.PolicyDenies), rollback, false},
		"back to what breaks it, unlike that":     {bans("n", core.PolicyDenies), rollback, true},
		"a rollback, with a policy about changes": {reasons, rollback, false},
		"a rollback, with one about rollbacks":    {rollbacks, rollback, true},
		"scaling, with a policy about changes":    {reasons, scale(3), true},
		"the same count":                          {reasons, scale(2), false},
	} {
		t.Run(name, func(t *testing.T) { // revision 1 is "one", revision 2 "two"
			o := served(t)
			_, err := o.state.Update(ctx, meta, func(tx *state.Tx) error {
				state.Rollouts.Put(tx, "shop/1", core.Rollout{
					Format: 1, Service: "shop", Number: 1, To: 1, Phase: core.RolloutSucceeded, SwitchedAt: time.Now(),
				})
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			mustApply(t, o, c.policy)
			if err := c.change(o); (core.CodeOf(err) == core.CodeRefused) != c.refused || err != nil && !c.refused {
				t.Errorf("got %v, want refused: %t", err, c.refused)
			}
		})
	}
}

// meddler is the store as one leader sees it: something may happen between its decision and the commit.
type meddler struct {
	*coretest.Store
	before func()
}

func (m *meddler) Propose(ctx context.Context, txn core.Txn) (core.Receipt, error) {
	if before := m.before; before != nil {
		m.before = nil // only the first attempt is disturbed
		before()
		m.before = before
	}
	return m.Store.Propose(ctx, txn)
}

// A change that a policy denies is never stored, even if two nodes act as leader at the same time, and if policies and
// exceptions change between the evaluation and the commit.
func TestWhatPoliciesDenyIsNeverStored(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		store := coretest.NewStore()
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		defer group.Wait()
		defer cancel()
		var stores [2]*meddler
		var leaders [2]*leader
		for i := range leaders {
			stores[i] = &meddler{Store: store}
			st := state.New(stores[i])
			group.Go(func() { _ = st.Run(ctx) })
			if err := st.Ready(ctx); err != nil {
				r.Fatal(err)
			}
			leaders[i] = newLeader(st, store)
		}
		driver := func(tx *state.Tx) error {
			state.Drivers.Put(tx, core.DriverID("n1", core.DriverCompute, "process"), core.Driver{
				Format: core.Format, Node: "n1", Kind: core.DriverCompute, Name: "process", Version: "1.0.0",
			})
			return nil
		}
		if _, err := leaders[0].state.Update(ctx, core.Meta{Principal: "agent:n1", Verb: "test"}, driver); err != nil {
			r.Fatal(err)
		}
		act := func(o *leader) {
			if err := o.state.Wait(ctx, store.Seq()); err != nil {
				r.Fatal(err)
			}
			if err := anyCommand(ctx, r, o); err != nil {
				switch core.CodeOf(err) {
				case core.CodeRefused, core.CodeConflict, core.CodeNotFound:
				default:
					r.Fatalf("%v", err)
				}
			}
		}
		for i := range stores {
			other := leaders[1-i]
			stores[i].before = func() {
				for range rapid.IntRange(0, 2).Draw(r, "meanwhile") {
					quiet := stores[1-i].before
					stores[1-i].before = nil
					act(other)
					stores[1-i].before = quiet
				}
			}
		}
		for range rapid.IntRange(1, 12).Draw(r, "steps") {
			act(leaders[rapid.IntRange(0, 1).Draw(r, "leader")])
		}
		checkLog(ctx, r, store)
	})
}

// anyCommand does one of the things that change services, policies or exceptions.
func anyCommand(ctx context.Context, r *rapid.T, o *leader) error {
	letter := rapid.SampledFrom([]string{"a", "b"}).Draw(r, "letter")
	meta := core.Meta{Principal: "local:ann", Verb: "service.apply", Reason: "test"}
	var err error
	switch rapid.SampledFrom([]string{"apply", "apply", "apply", "policy", "policy", "delete", "except", "revoke"}).
		Draw(r, "verb") {
	case "apply":
		_, err = o.Apply(ctx, meta, declare(rapid.SampledFrom([]string{"a", "b", "ab", "c", "d"}).Draw(r, "source")), nil)
	case "policy":
		level := rapid.SampledFrom([]core.PolicyLevel{core.PolicyDenies, core.PolicyDenies, core.PolicyWarns}).Draw(r,
			"level")
		_, err = o.policies.Apply(ctx, meta, []core.DeclaredPolicy{bans(letter, level)}, nil)
	case "delete":
		_, err = o.policies.Delete(ctx, meta, "no-"+letter)
	case "except":
		_, err = o.policies.Except(ctx, meta, "no-"+letter, "shop", time.Hour)
	case "revoke":
		for id := range state.Exceptions.All(o.state.View()) {
			_, err = o.policies.Revoke(ctx, meta, id)
			break
		}
	}
	return err
}

// checkLog reads the log: no record may give the shop a revision that a policy denied just before. It does not evaluate
// the policies, but compares letters in their names.
func checkLog(ctx context.Context, r *rapid.T, store *coretest.Store) {
	for seq := uint64(2); seq <= store.Seq(); seq++ {
		record, err := store.Record(ctx, seq)
		if err != nil {
			r.Fatal(err)
		}
		for i := range record.Txn.Ops {
			svc, ok := state.Services.Decode(&record.Txn.Ops[i])
			if !ok {
				continue
			}
			if was, err := valueAt[core.Service](ctx, store, core.KindService, "shop", seq-1); err == nil &&
				was.Revision == svc.Revision {
				continue
			}
			revision, err := valueAt[core.Revision](ctx, store, core.KindRevision, core.RevisionID("shop", svc.Revision), seq)
			if err != nil {
				r.Fatal(err)
			}
			for _, letter := range []string{"a", "b"} {
				p, err := valueAt[core.Policy](ctx, store, core.KindPolicy, "no-"+letter, seq-1)
				if err != nil && !errors.Is(err, context.Canceled) && !core.IsNotFound(err) {
					r.Fatal(err)
				}
				denies := err == nil && p.Deleted.IsZero() && p.Spec.Level == core.PolicyDenies
				if denies && strings.Contains(revision.Spec.Artifact.Source, letter) &&
					!hasException(ctx, r, store, p.Name, seq-1) {
					r.Fatalf("record %d has %q, which %s denies since version %d",
						seq, revision.Spec.Artifact.Source, p.Name, p.Version)
				}
			}
		}
	}
}

func hasException(ctx context.Context, r *rapid.T, store *coretest.Store, policy string, at uint64) bool {
	objects, err := store.List(ctx, core.KindException, "", at)
	if err != nil {
		r.Fatal(err)
	}
	for i := range objects {
		var e core.PolicyException
		if err := json.Unmarshal(objects[i].Value, &e); err != nil {
			r.Fatal(err)
		}
		if e.Policy == policy {
			return true
		}
	}
	return false
}

// valueAt returns an object as of a record.
func valueAt[T any](ctx context.Context, store *coretest.Store, kind core.Kind, id string, seq uint64) (T, error) {
	var value T
	object, err := store.Get(ctx, kind, id, seq)
	if err != nil {
		return value, err
	}
	err = json.Unmarshal(object.Value, &value)
	return value, err
}
