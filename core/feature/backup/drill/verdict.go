package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Verdict sums up a report in a sentence, which is an error unless the report is good. The required services must have
// been tested.
func Verdict(required []string, r *core.DrillReport) (string, error) {
	if r.Failure != "" {
		return "", errors.New("the drill has failed: " + r.Failure)
	}
	if r.Change != nil {
		return verdictOfChange(required, r)
	}

	if !isGood(required, r.Services) {
		return "", fmt.Errorf("the drill of backup %s has failed (%s)", r.Backup, summary(r.Services))
	}
	return fmt.Sprintf("backup %s is restored in a sandbox (%s)", r.Backup, summary(r.Services)), nil
}

func verdictOfChange(required []string, r *core.DrillReport) (string, error) {
	if !isGood(required, r.Change.Services) {
		return "", fmt.Errorf("the change fails on the data of backup %s (%s)", r.Backup, summary(r.Change.Services))
	}

	works := fmt.Sprintf("the change works on the data of backup %s, and takes %s (%s)",
		r.Backup, r.Change.Took, summary(r.Change.Services))
	switch {
	case r.Rollback == nil:
		return works + "; it replaces no revision, so nothing was rolled back", nil
	case !isGood(nil, r.Rollback.Services):
		return "", fmt.Errorf("%s, but there is no way back without a restore of the data (%s)",
			works, summary(r.Rollback.Services))
	}
	return fmt.Sprintf("%s; a rollback works, and takes %s (%s)",
		works, r.Rollback.Took, summary(r.Rollback.Services)), nil
}

func isGood(required []string, all []core.ServiceDrill) bool {
	hasServed := false
	for _, s := range all {
		if s.Outcome == core.DrillFailed || !s.Outcome.IsGood() && slices.Contains(required, s.Service) {
			return false
		}
		hasServed = hasServed || s.Outcome.IsGood()
	}
	return hasServed
}

// summary names the services by their outcomes.
func summary(all []core.ServiceDrill) string {
	if len(all) == 0 {
		return "it has no service"
	}
	names := map[core.DrillOutcome][]string{}
	var remarked []string
	for _, s := range all {
		names[s.Outcome] = append(names[s.Outcome], s.Service)
		if s.Outcome.IsGood() && len(s.Notes) > 0 {
			remarked = append(remarked, s.Service)
		}
	}

	var parts []string
	for _, o := range []core.DrillOutcome{core.DrillFailed, core.DrillPassed, core.DrillStarted, core.DrillUntested} {
		if len(names[o]) > 0 {
			parts = append(parts, o.Text()+": "+english.Some(names[o], 5))
		}
	}
	if len(remarked) > 0 {
		parts = append(parts, "with remarks: "+english.Some(remarked, 5))
	}
	return strings.Join(parts, "; ")
}

// The limits of the texts in a report, which must fit into one stored object.
const (
	maxText     = 600       // characters of a message, and of a line of output
	maxDetailed = 20        // failures with their output
	maxBrief    = 100       // characters of the other failures
	maxRemarks  = 128 << 10 // bytes of the remarks in one list of services
)

func shortenRemarks(all []core.ServiceDrill) {
	size := 0
	for i, s := range all {
		size += len(strings.Join(s.Notes, ""))
		if size > maxRemarks && len(s.Notes) > 0 {
			all[i].Notes = []string{"a drill of fewer services shows its " + english.Count(len(s.Notes), "remark")}
		}
	}
}

func shorten(r *core.DrillReport) {
	shortenRemarks(r.Services)
	all := r.Services
	for _, step := range []*core.RehearsalStep{r.Change, r.Rollback} {
		if step != nil {
			shortenRemarks(step.Services)
			all = slices.Concat(all, step.Services)
		}
	}

	failures := 0
	for _, s := range all {
		if s.Outcome != core.DrillFailed {
			continue
		}
		f, most := s.Failure, maxText
		failures++
		if failures > maxDetailed {
			f.Logs, most = nil, maxBrief
		}
		if len(f.Message) > most { // half a quotation could not be hidden from viewers
			f.Message = fmt.Sprintf("%.*s", most, core.WithoutExcerpts(f.Message))
		}
		for i := range f.Logs {
			f.Logs[i] = fmt.Sprintf("%.*s", most, f.Logs[i])
		}
	}
}
