package verify

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/contract"
	"github.com/instarhq/instar/sdk/kit/english"
	"github.com/instarhq/instar/sdk/sdktest"
)

// Gap is a part of the driver's contract that a verification has left out, wholly or partly.
type Gap struct {
	Capabilities []string `json:"capabilities,omitempty"` // declared ones
	Checks       []string `json:"checks,omitempty"`       // those that belong to no capability
	Reason       string   `json:"reason"`                 // what to do, such as "give -shell", or why nothing helps
}

// String returns the gap as a line of the verdict.
func (g Gap) String() string {
	var parts []string
	switch len(g.Capabilities) {
	case 0:
	case 1:
		parts = append(parts, "capability "+g.Capabilities[0])
	default:
		parts = append(parts, "capabilities "+strings.Join(g.Capabilities, ", "))
	}
	if len(g.Checks) > 0 {
		parts = append(parts, english.Count(len(g.Checks), "general rule"))
	}
	return "not checked: " + strings.Join(parts, ", and ") + ": " + g.Reason
}

// findGaps returns one gap for each reason.
func (v *verifier) findGaps(d sdk.Description) (gaps []Gap) {
	gapFor := func(reason string) *Gap {
		at := slices.IndexFunc(gaps, func(g Gap) bool { return g.Reason == reason })
		if at < 0 {
			at, gaps = len(gaps), append(gaps, Gap{Reason: reason})
		}
		return &gaps[at]
	}

	general := v.checks(d)
	for _, capability := range d.Capabilities {
		general = slices.DeleteFunc(general, func(c sdktest.Check) bool { return contract.IsCheckOf(capability, c.Name) })
		if reason := v.whyUnchecked(d, capability); reason != "" {
			gap := gapFor(reason)
			gap.Capabilities = append(gap.Capabilities, string(capability))
		}
	}

	for _, c := range general {
		if flags, _ := v.missingFlags(d, c.Name); len(flags) > 0 && v.isSelected(c.Name) {
			gap := gapFor(askFor(flags))
			gap.Checks = append(gap.Checks, c.Name)
		}
	}
	return gaps
}

// whyUnchecked returns "" if a check of the capability has run, and no flag would add another one.
func (v *verifier) whyUnchecked(d sdk.Description, capability sdk.Capability) string {
	var flags []string
	for _, c := range v.checks(d) {
		if !contract.IsCheckOf(capability, c.Name) {
			continue
		}
		if !v.isSelected(c.Name) {
			return "leave out -run"
		}
		missing, _ := v.missingFlags(d, c.Name)
		flags = append(flags, missing...)
	}
	if len(flags) > 0 {
		return askFor(flags)
	}

	reason := "the suite has no check for that"
	for _, r := range v.report.Results {
		if !contract.IsCheckOf(capability, r.Name) {
			continue
		}
		if r.Status != sdktest.Skipped {
			return ""
		}
		reason = strings.TrimPrefix(r.Detail, "not run: ")
	}
	return reason
}

func askFor(flags []string) string {
	slices.Sort(flags)
	return "give " + english.And(slices.Compact(flags))
}

func (v *verifier) isSelected(check string) bool {
	return v.options.Only == nil || v.options.Only.MatchString(check)
}
