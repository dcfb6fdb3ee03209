package vulnerabilities

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Deadlines returns the configured deadlines.
func Deadlines(r state.Reader) core.PatchDeadlines {
	if d, declared := state.Deadlines.Get(r, core.DeadlinesObject); declared {
		return d
	}
	return core.DefaultDeadlines()
}

// due returns the time until which a vulnerability must be fixed; zero: no limit. If its severity increases, the new
// deadline starts at that time, but it is never later than the previous one.
func due(v *core.Vulnerability, d *core.PatchDeadlines) time.Time {
	steps := v.Raised
	if len(steps) == 0 {
		steps = []core.Raise{{At: v.Since, Severity: v.Severity, Exploited: v.Exploited}}
	}
	var out time.Time
	for i := range steps {
		step := &steps[i]
		severity := step.Severity
		if severity.Rank() < v.Severity.Rank() { // its severity has decreased
			severity = v.Severity
		}
		out = earlier(out, after(step.At, allowed(severity, d)))
		if !step.Exploited || !v.Exploited {
			continue
		}
		out = earlier(out, after(step.At, d.Exploited))
		if v.ExploitedDue.After(step.At) { // otherwise the deadline was over before the cluster knew the vulnerability
			out = earlier(out, v.ExploitedDue)
		}
	}
	return out
}

func allowed(s core.AdvisorySeverity, d *core.PatchDeadlines) core.Duration {
	switch s {
	case core.AdvisoryCritical:
		return d.Critical
	case core.AdvisoryHigh:
		return d.High
	case core.AdvisoryMedium:
		return d.Medium
	case core.AdvisoryLow:
		return d.Low
	case core.AdvisoryNegligible:
		return 0
	}
	return d.Unknown
}

func after(t time.Time, d core.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return t.Add(d.Std())
}

// earlier returns the earlier time; zero means never.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
