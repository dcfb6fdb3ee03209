package ui

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
)

func TestStepTimes(t *testing.T) {
	got := stepTimes(&core.ServicePlan{
		Approval: &core.ApprovalSpec{By: 2, Within: core.Duration(time.Hour)}, Canary: []core.CanaryStep{
			{Weight: 5, Pause: core.Duration(10 * time.Minute), Analysis: &core.AnalysisSpec{}},
			{Weight: 25, Pause: core.Duration(5 * time.Minute), Approval: &core.ApprovalSpec{By: 1}},
			{Weight: 50, Manual: true},
		},
	})
	want := []string{
		"the new revision gets requests only after its approval (2 needed, within 1h)",
		"5 %   after 0s at the earliest; ends only if the analysis passes",
		"25 %  after 10m at the earliest",
		"50 %  after 15m at the earliest and an approval",
		"100 % after 15m at the earliest and a promotion and an approval",
	}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// The line always contains the difference between two long values.
func TestChangedShowsTheDifference(t *testing.T) {
	long := strings.Repeat("abcdefghij", 20)
	digest := "sha256:" + strings.Repeat("0", 63)
	for _, c := range []struct{ before, after, want string }{
		{`"a"`, `"b"`, `"a" → "b"`},
		{long + "1", long + "2", "…ijabcdefghij1 → …ijabcdefghij2"},
		{"1" + long, "2" + long, "1abcdefghijab… → 2abcdefghijab…"},
		{long + "1" + long, long + long, "…ijabcdefghij1abcdefghijab… → …ijabcdefghijabcdefghijab…"},
		{long, long + "x", "…ijabcdefghij → …ijabcdefghijx"},
		{digest + "1", digest + "2", "…" + strings.Repeat("0", 12) + "1 → …" + strings.Repeat("0", 12) + "2"},
		{"äöü" + long + "ä", "äöü" + long + "ö", "…ijabcdefghijä → …ijabcdefghijö"},
	} {
		if got := changed(c.before, c.after); got != c.want {
			t.Errorf("changed(%.20q…, %.20q…)\n got %s\nwant %s", c.before, c.after, got, c.want)
		}
	}
	if got := changed(long, strings.ToUpper(long)); !strings.HasPrefix(got, "abcdefghij") ||
		len(got) > 3*table.LongestValue {
		t.Errorf("two long values that have nothing in common: %s", got)
	}
}

func TestTransitionNamesNoRevisionZero(t *testing.T) {
	if got := Transition(0, 2) + ", " + Transition(1, 2); got != "revision 2, revision 1 → 2" {
		t.Error(got)
	}
}

// In a plan with many services, the changed ones come first.
func TestPlanOfManyServices(t *testing.T) {
	plan := core.Plan{Services: []core.ServicePlan{{Service: "new", Action: core.ActionCreate, To: 1, Count: 1}}}
	for i := range manyServices {
		plan.Services = append(plan.Services, core.ServicePlan{Service: fmt.Sprint("s", i), Action: core.ActionNone, To: 1})
	}
	plan.Services[3].Rollout = "s2/1"
	var out strings.Builder
	if err := (&UI{Out: &out}).PrintPlan(&plan); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	for _, want := range []string{
		`service "new"   new`, `service "s2"   no change   revision 1   in progress`, "19 of 21 services   no change",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the plan has no %q:\n%s", want, text)
		}
	}
	if strings.Contains(text, `"s5"`) {
		t.Errorf("the plan lists services that do not change:\n%s", text)
	}
}
