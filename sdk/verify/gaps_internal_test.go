package verify

import (
	"encoding/json"
	"regexp"
	"slices"
	"testing"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/sdktest"
)

func TestTheVerdictNamesUncheckedCapabilities(t *testing.T) {
	given := json.RawMessage(`{}`)
	for _, c := range []struct {
		capability sdk.Capability
		options    Options
		want       string
	}{
		{sdk.CapVolumes, Options{}, "give -shell and -shows"},
		{sdk.CapVolumes, Options{Shows: given}, "give -shell"},
		{sdk.CapVolumes, Options{Shows: given, Shell: given}, ""},
		{sdk.CapVolumes, Options{Only: regexp.MustCompile("^create/")}, "leave out -run"},
		{sdk.CapFreeze, Options{}, "it has no groups"},
		{sdk.CapRecipes, Options{}, "the suite has no check for that"},
	} {
		v := &verifier{options: c.options, report: &Report{Results: []sdktest.Result{
			{Name: "volume/given", Status: sdktest.Passed},
			{Name: "freeze/cgroup", Status: sdktest.Skipped, Detail: "not run: it has no groups"},
		}}}
		d := sdk.Description{Kind: sdk.KindCompute, Capabilities: []sdk.Capability{sdk.CapLogs, c.capability}}

		got := ""
		for _, gap := range v.findGaps(d) {
			if slices.Contains(gap.Capabilities, string(c.capability)) {
				got += gap.Reason
			}
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", c.capability, got, c.want)
		}
	}
}
