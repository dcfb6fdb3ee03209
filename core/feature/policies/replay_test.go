package policies_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// replayed returns the verbs of the records for which a policy that requires something has a verdict, each with whether
// it refuses.
func replayed(t *testing.T, o *leader, policy core.PolicySpec) (found []string) {
	t.Helper()
	policy.Level = core.PolicyDenies
	out, err := o.policies.Replay(t.Context(), core.ReplayRequest{
		Since: core.Duration(time.Hour), Policies: []core.DeclaredPolicy{{Name: "new", Spec: policy}},
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range out.Found {
		found = append(found, fmt.Sprint(out.Found[i].Verb, " ", out.Found[i].Verdict.Refuses()))
	}
	return found
}

// A replay finds a change by its effect, whichever command has made it.
func TestReplaySeesEveryAdmittedChange(t *testing.T) {
	o, ctx := served(t), t.Context()
	verbs := []string{
		"secret.set", "environment.copy", "environment.remove", "service.patch", "patch.roll_out", "a.later.command",
	}
	var want []string
	for i, verb := range verbs {
		if _, err := o.Apply(ctx, core.Meta{Principal: "token:ci", Verb: verb}, declare(fmt.Sprint("version-", i)),
			nil); err != nil {
			t.Fatal(err)
		}
		want = append(want, verb+" true")
	}
	if _, err := o.Abort(ctx, core.Meta{Principal: "token:ci", Verb: "rollout.abort"},
		core.RolloutID("shop", len(verbs))); err != nil {
		t.Fatal(err)
	}
	aging := declare("version-0")
	aging.Services[0].Count, aging.Services[0].Patch = 1, &core.PatchSpec{MaxAge: core.Duration(time.Hour)}
	put(t, o, func(tx *state.Tx) {
		state.Instances.Put(tx, "shop-a", core.Instance{
			Format: 1, ID: "shop-a", Service: "shop", Revision: 3, Desired: core.DesiredRun,
		})
		state.InstanceStatuses.Put(tx, "shop-a", core.InstanceStatus{
			Format: 1, ID: "shop-a", Service: "shop", Phase: core.InstanceRunning, Healthy: true,
		})
		svc, _ := state.Services.Get(tx, "shop")
		svc.Count, svc.Revision, svc.Active = 1, 3, 3
		state.Services.Put(tx, "shop", svc)
	})
	applied, err := o.Apply(ctx, core.Meta{Principal: "token:ci", Verb: "service.apply"}, aging, nil)
	if err != nil || applied.Plan.Services[0].Action != core.ActionScale {
		t.Fatalf("an apply of max_age only: %+v, %v", applied.Plan, err)
	}
	if replaced, err := o.patching.Repave(ctx, "shop"); replaced != 1 {
		t.Fatalf("%d instances are replaced: %v", replaced, err)
	}
	if _, err := o.Rollback(ctx, core.Meta{Principal: "token:ci", Verb: "environment.rollback"}, "shop", 1); err != nil {
		t.Fatal(err)
	}
	want = append(want, "service.apply true", "instance.repave true", "environment.rollback true")
	if found := replayed(t, o, core.PolicySpec{Require: "change.reason == 'a ticket'"}); !slices.Equal(found, want) {
		t.Errorf("found %q\nwant  %q", found, want)
	}
	if found := replayed(t, o, core.PolicySpec{Require: "change.verb != 'rollback'"}); !slices.Equal(found,
		want[len(want)-1:]) {
		t.Errorf("rollbacks: %q", found)
	}
}

// An update of a copy may change only the number of its instances, and so begin no rollout.
func TestReplaySeesTheNewCountOfACopy(t *testing.T) {
	o, ctx := served(t), t.Context()
	meta := core.VerbEnvironmentCopy.By("local:ann", "")
	put(t, o, func(tx *state.Tx) {
		state.Environments.Put(tx, "prod", core.Environment{Format: core.Format, Name: "prod", Services: []string{"shop"}})
	})
	for _, count := range []int{1, 9} {
		asked := core.EnvironmentCopy{As: "review", Count: count, Update: true}
		if _, err := o.CopyEnvironment(ctx, meta, "prod", asked); err != nil {
			t.Fatal(err)
		}
	}
	found := replayed(t, o, core.PolicySpec{Require: "service.count < 9"})
	if !slices.Equal(found, []string{"environment.copy true"}) {
		t.Errorf("found %q", found)
	}
}

// A replay knows the role of a source, and the artifacts that were blocked.
func TestReplayHasTheInputOfAdmission(t *testing.T) {
	o, source := served(t), core.Source{Format: 1, Name: "prod"}
	put(t, o, func(tx *state.Tx) {
		state.Sources.Put(tx, source.Name, source)
		blocked := core.BlockedArtifact{
			Format: 1, Driver: "process", Digest: core.DigestBytes([]byte("old")), Vulnerabilities: []string{"CVE-2026-1"},
		}
		state.Blocked.Put(tx, core.BillID(blocked.Driver, blocked.Digest), blocked)
	})
	if _, err := o.policies.Except(t.Context(), core.Meta{Principal: "local:ann", Verb: "policy.except", Reason: "urgent"},
		core.PolicyPatched, "shop", time.Hour); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Apply(t.Context(), core.Meta{Principal: source.Principal(), Verb: "service.apply"}, declare("old"),
		nil); err != nil {
		t.Fatal(err)
	}
	if found := replayed(t, o, core.PolicySpec{Require: "change.role != 'deployer'"}); len(found) != 1 {
		t.Errorf("by a deployer: %q", found)
	}
	out, err := o.policies.Replay(t.Context(), core.ReplayRequest{Since: core.Duration(time.Hour)})
	if err != nil || out.Refused != 1 {
		t.Errorf("a blocked artifact: %+v, %v", out, err)
	}
}

// A revision that never got the traffic must keep the policies as in an apply, also if the serving one does not.
func TestRollbackToARevisionThatNeverServed(t *testing.T) {
	o, ctx, meta := served(t), t.Context(), core.Meta{Principal: "local:ann", Verb: "test"}
	if _, err := o.Apply(ctx, meta, declare("worse"), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Abort(ctx, meta, "shop/1"); err != nil {
		t.Fatal(err)
	}
	mustApply(t, o, bans("w", core.PolicyDenies))
	if _, err := o.Rollback(ctx, meta, "shop", 3); core.CodeOf(err) != core.CodeRefused {
		t.Errorf("a rollback to it: %v", err)
	}
}

// TestReplay evaluates current policies for the changes in a log: a record that is not a change, an apply, and a change
// of the count.
func TestReplay(t *testing.T) {
	o, ctx := served(t), t.Context()
	if _, err := o.Apply(ctx, core.Meta{Principal: "token:ci", Verb: "service.apply", Reason: "r1"}, declare("xyz"),
		nil); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Scale(ctx, core.Meta{Principal: "local:ann", Verb: "service.scale"}, "shop", 5); err != nil {
		t.Fatal(err)
	}
	few := core.DeclaredPolicy{
		Name: "few", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.count <= 4", Message: "too many"},
	}
	reasons := core.DeclaredPolicy{Name: "reasons", Spec: core.PolicySpec{
		Level: core.PolicyWarns, Require: "change.reason != '' && previous.count == 2 && change.differences.size() > 0",
		Message: "say why",
	}}
	out, err := o.policies.Replay(ctx, core.ReplayRequest{
		Since: core.Duration(time.Hour), Policies: []core.DeclaredPolicy{bans("x", core.PolicyDenies), few, reasons},
	})
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for i := range out.Found {
		c := &out.Found[i]
		found = append(found, fmt.Sprint(c.By, " ", c.Verb, " ", c.Verdict.Policy, " ", c.Verdict.Refuses()))
	}
	want := []string{
		"token:ci service.apply no-x true",
		"local:ann service.scale few true", "local:ann service.scale no-x true", "local:ann service.scale reasons false",
	}
	if !slices.Equal(found, want) || out.Changes != 2 || out.Refused != 2 || out.Records != o.history.Seq() {
		t.Errorf("%d records, %d changes, %d refused, found:\n%s\nwant:\n%s",
			out.Records, out.Changes, out.Refused, strings.Join(found, "\n"), strings.Join(want, "\n"))
	}
	out, err = o.policies.Replay(ctx, core.ReplayRequest{Since: core.Duration(time.Nanosecond)})
	if err != nil || out.Records > 1 {
		t.Errorf("a replay of no time: %+v, %v", out, err)
	}
}
