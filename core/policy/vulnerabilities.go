package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Contents has the known vulnerabilities of a service's artifact.
type Contents struct {
	Open    []core.Vulnerability // those that are neither accepted nor excluded
	Unknown []string             // why there may be others; empty: there are none
	Blocked []string             // the vulnerabilities because of which the artifact was replaced; empty: it was not
}

// contents returns the known vulnerabilities of the service's artifact.
func (s *State) contents() Contents {
	if s.Contents == nil {
		return Contents{Unknown: []string{"nothing was looked up"}}
	}
	return s.Contents()
}

func checkPatched(i *input) string {
	blocked := i.service.Declared.contents().Blocked
	if len(blocked) == 0 {
		return ""
	}
	return fmt.Sprintf("its artifact was replaced because of %s; deploy one without that", english.Some(blocked, 5))
}

// severities are those that a rule can name.
var severities = []core.AdvisorySeverity{
	core.AdvisoryCritical, core.AdvisoryHigh, core.AdvisoryMedium, core.AdvisoryLow,
}

func prepareVulnerabilities(r *core.PolicyRule) (check, error) {
	severity := r.Severity
	switch {
	case severity == "" && r.Exploited:
		severity = core.AdvisoryNegligible // all of them
	case severity == "":
		severity = core.AdvisoryCritical
	case !slices.Contains(severities, severity):
		return nil, badOption(fmt.Sprintf("%q is not a valid severity: use critical, high, medium or low", severity),
			"severity")
	}
	if r.Grace < 0 {
		return nil, badOption(`it is a time, as in "14d"`, "grace")
	}
	counts := func(of core.AdvisorySeverity, exploited bool) bool {
		return of.IsAtLeast(severity) && (exploited || !r.Exploited)
	}
	return func(i *input) string {
		c := i.service.Declared.contents()
		var found []string
		for n := range c.Open {
			v := &c.Open[n]
			if counts(v.Severity, v.Exploited) && (len(v.Fixed) > 0 || !r.Fixable) &&
				i.Now.Sub(countsSince(v, counts)) >= r.Grace.Std() {
				found = append(found, describe(v))
			}
		}
		switch {
		case len(found) > 0:
			return "it has " + english.Some(found, 5)
		case r.Known && len(c.Unknown) > 0:
			return "it is not known whether it has vulnerabilities: " + strings.Join(c.Unknown, "; ")
		}
		return ""
	}, nil
}

// countsSince returns when a vulnerability became severe enough for a rule.
func countsSince(v *core.Vulnerability, counts func(core.AdvisorySeverity, bool) bool) time.Time {
	for _, step := range v.Raised {
		if counts(step.Severity, step.Exploited) {
			return step.At
		}
	}
	return v.Since
}

// describe returns a text such as "CVE-2021-44228 in log4j-core 2.14.1 (critical, exploited, fixed in 2.17.1)".
func describe(v *core.Vulnerability) string {
	is := []string{string(v.Severity)}
	if effective := v.Severity.Effective(); effective != v.Severity {
		is = []string{"no severity, counts as " + string(effective)}
	}
	if v.Exploited {
		is = append(is, "exploited")
	}
	if len(v.Fixed) > 0 {
		is = append(is, "fixed in "+strings.Join(v.Fixed, " or "))
	}
	return fmt.Sprintf("%s in %s %s (%s)", v.Name(), v.Package, v.Version, strings.Join(is, ", "))
}
