package answers

import (
	"fmt"
	"strconv"

	"github.com/instarhq/instar/core"
)

// Describe quotes the numbers of both revisions on which a verdict rests.
func (s *Sum) Describe(v *Verdict, release Release) string {
	fresh, old := v.Compared.New, v.Compared.Old

	// The numbers are smaller than the total if only the current step, or only one route, shows the fault.
	requests := fmt.Sprintf("%d requests", fresh.Total())
	switch {
	case v.Route != "":
		requests += " at route " + v.Route
	case fresh.Total() < s.Total.New.Total():
		requests = "its last " + requests
	}

	isAboutErrors := v.Concern != core.ConcernFewerServed && fresh.Abandoned == 0
	text := fmt.Sprintf("revision %d failed %d of %s", release.To, fresh.Errors, requests)
	ofOld := fmt.Sprintf("failed %d of %d", old.Errors, old.Total())
	if !isAboutErrors && !v.IsOverLimit {
		text = fmt.Sprintf("revision %d served %d of %s", release.To, fresh.Served(), requests)
		if unserved := fresh.UnservedText(); unserved != "" {
			text += " (" + unserved + ")"
		}
		ofOld = fmt.Sprintf("served %d of %d", old.Served(), old.Total())
	}

	if release.From != 0 && old.Total() > 0 {
		text += fmt.Sprintf(", and revision %d %s", release.From, ofOld)
	}
	if v.IsOverLimit {
		text += "; max_error_rate allows " + strconv.FormatFloat(100*release.Limit, 'g', 6, 64) + " %"
	}
	if s.Silent > 0 {
		text += "; the counts of some traffic targets are missing"
	}
	return text
}

// DescribeReturn says that the old revision fails after the return, too.
func DescribeReturn(revision int, after core.Answers) string {
	facts := fmt.Sprintf("failed %d of %d requests", lost(after), judged(after))
	if lost(after) == 0 {
		facts = "had no healthy instance"
	}
	return fmt.Sprintf("after the return, revision %d %s, too, so the cause may be outside the release", revision, facts)
}
