package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/core"
)

// TestReplay evaluates current policies for the changes in a log: a record that is not a change, an apply, and a change
// of the count.
func TestReplay(t *testing.T) {
	o, ctx := served(t), t.Context()
	if _, err := o.Apply(ctx, core.Meta{Principal: "token:ci", Verb: "service.apply", Reason: "r1"}, declare("xyz"), nil); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Scale(ctx, core.Meta{Principal: "local:ann", Verb: "service.scale"}, "shop", 5); err != nil {
		t.Fatal(err)
	}
	few := core.DeclaredPolicy{Name: "few", Spec: core.PolicySpec{Level: core.PolicyDenies, Require: "service.count <= 4", Message: "too many"}}
	reasons := core.DeclaredPolicy{Name: "reasons", Spec: core.PolicySpec{
		Level: core.PolicyWarns, Require: "change.reason != '' && previous.count == 2 && change.differences.size() > 0", Message: "say why",
	}}
	out, err := o.ReplayPolicies(ctx, core.ReplayRequest{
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
		t.Errorf("%d records, %d changes, %d refused, found:\n%s\nwant:\n%s", out.Records, out.Changes, out.Refused, strings.Join(found, "\n"), strings.Join(want, "\n"))
	}
	if out, err = o.ReplayPolicies(ctx, core.ReplayRequest{Since: core.Duration(time.Nanosecond)}); err != nil || out.Records > 1 {
		t.Errorf("a replay of no time: %+v, %v", out, err)
	}
}
