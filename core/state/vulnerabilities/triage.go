package vulnerabilities

import (
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Decisions has the current decisions of users, by the id of the vulnerability in lower case.
type Decisions map[string][]core.Triage

// DecisionsAt returns the decisions of a state at a time.
func DecisionsAt(r state.Reader, now time.Time) Decisions {
	var all []core.Triage
	for _, t := range state.Triages.All(r) {
		all = append(all, t)
	}
	return DecisionsOf(all, now)
}

// DecisionsOf returns the decisions that have not expired.
func DecisionsOf(all []core.Triage, now time.Time) Decisions {
	out := Decisions{}
	for i := range all {
		if t := &all[i]; Lasts(t, now) {
			id := strings.ToLower(t.Vulnerability)
			out[id] = append(out[id], *t)
		}
	}
	return out
}

// Lasts reports whether a decision has not expired.
func Lasts(t *core.Triage, now time.Time) bool { return t.Until.IsZero() || now.Before(t.Until) }

// of returns the decision for a vulnerability of a service: the one with the smallest scope, and then the latest. nil:
// none.
func (d Decisions) of(v *core.Vulnerability, service string) *core.Triage {
	if len(d) == 0 {
		return nil
	}
	best := d.named(v.ID, v, service, nil)
	for _, alias := range v.Aliases {
		best = d.named(alias, v, service, best)
	}
	return best
}

// named returns the best decision among those for an id and a previous candidate.
func (d Decisions) named(id string, v *core.Vulnerability, service string, best *core.Triage) *core.Triage {
	all := d[strings.ToLower(id)]
	for i := range all {
		t := &all[i]
		if t.Service != "" && t.Service != service || t.Package != "" && t.Package != v.Package {
			continue
		}
		if best == nil || scope(t) > scope(best) || scope(t) == scope(best) && t.Since.After(best.Since) {
			best = t
		}
	}
	return best
}

// scope is higher for a smaller scope.
func scope(t *core.Triage) int {
	n := 0
	if t.Service != "" {
		n += 2
	}
	if t.Package != "" {
		n++
	}
	return n
}

// statusOf returns the status that follows from a decision.
func statusOf(t *core.Triage) core.VulnerabilityStatus {
	switch {
	case t == nil:
		return core.VulnerabilityOpen
	case t.Status == core.TriageNotAffected:
		return core.VulnerabilityNotAffected
	}
	return core.VulnerabilityAccepted
}
