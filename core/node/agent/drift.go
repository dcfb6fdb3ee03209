package agent

import (
	"cmp"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/agent/report"
	"github.com/instarhq/instar/core/platform/cause"
	"github.com/instarhq/instar/sdk"
)

// Messages for drift without a cause from the driver. Instances with the same message are reported as one finding.
const (
	driftUnnamed = "something outside instar has changed it"
	driftHollow  = "it runs, but what it was made from is lost with the driver's state"
)

func (c *computeTarget) version() string { return c.agent.driverVersion(c.key) }

// driverVersion returns the version of a compute target's driver; empty: no driver.
func (a *Agent) driverVersion(key targetKey) string {
	for _, t := range a.cfg.Host.Targets() {
		if t.Kind == core.DriverCompute && t.Driver == key.driver && t.Name == key.name {
			return t.Version
		}
	}
	return ""
}

// reportDrift reports which instances have drifted, or have not any more. A drifted instance keeps serving; the leader
// decides whether and when it is replaced. All instances of a comparison are reported together, because a package
// upgrade affects many.
func (c *computeTarget) reportDrift(lives []*worker, there map[string]sdk.Instance, version string) {
	var changed []report.Observation
	now := time.Now().UTC()
	for _, w := range lives {
		if seen, ok := there[w.id]; ok {
			if o, news := w.updateDrift(&seen, version, now); news {
				changed = append(changed, o)
			}
		}
	}
	c.agent.reporter.Report(changed...)
}

// updateDrift updates the status after a comparison, and reports whether it has changed.
func (w *worker) updateDrift(seen *sdk.Instance, version string, now time.Time) (report.Observation, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.status
	running := s.Phase >= core.InstanceRunning && s.Phase < core.InstanceDestroying && seen.State == sdk.StateRunning
	if !running || w.inst.Desired != core.DesiredRun || w.inst.Run != "" {
		// a task always ends with the revision that it started with
		return report.Observation{}, false
	}
	if w.agent.hasOlderLeader() && !w.target.shared {
		return report.Observation{}, false // the drift that urgeOlderLeader has reported must stay
	}
	drift := driftOf(s, seen, version, now)
	foreign := seen.Drift == nil && s.Fingerprint != "" && s.FingerprintBy != version
	if sameDrift(s.Drift, drift) && !foreign && !hasOtherFacts(s, seen) {
		return report.Observation{}, false
	}
	if foreign {
		s.FingerprintBy = version
		if drift == nil {
			s.Fingerprint = seen.Fingerprint
		}
	}
	if drift != nil {
		w.log.Info("the instance is not as it was made", "cause", drift.Message, "since", drift.Since,
			"fingerprint", seen.Fingerprint, "made_with", s.Fingerprint)
	}
	s.Drift, s.Updated = drift, now
	s.Zone, s.Uncompared = cmp.Or(seen.Zone, s.Zone), whyUncompared(seen)
	return w.observation(*s), true
}

// driftOf returns how a running instance differs from its creation; nil: no known difference. If the driver does not
// report drift itself, fingerprints are compared, but only those of the same driver version, because an upgrade of the
// driver can change them.
func driftOf(s *core.InstanceStatus, seen *sdk.Instance, version string, now time.Time) *core.Drift {
	drift := core.Drift{Since: now}
	switch {
	case seen.Fingerprint == sdk.FingerprintLost:
		drift.Message = driftHollow
	case seen.Drift != nil:
		if len(seen.Drift.Changes) == 0 {
			return nil
		}
		drift.Message, drift.Urgent = strings.Join(seen.Drift.Changes, "; "), seen.Drift.Urgent
		drift.Stopping = seen.Drift.Stopping
		if !seen.Drift.Since.IsZero() {
			drift.Since = seen.Drift.Since.UTC()
		}
	case s.FingerprintBy != version:
		return s.Drift // the fingerprints cannot be compared
	case s.Fingerprint == "" || seen.Fingerprint == "" || s.Fingerprint == seen.Fingerprint:
		return nil
	default:
		drift.Message = driftUnnamed
	}
	if s.Drift != nil && s.Drift.Message == drift.Message && (seen.Drift == nil || seen.Drift.Since.IsZero()) {
		drift.Since = s.Drift.Since
	}
	return &drift
}

func sameDrift(a, b *core.Drift) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Message == b.Message && a.Since.Equal(b.Since) && a.Urgent == b.Urgent && a.Stopping == b.Stopping
}

// mayHaveDrifted reports whether an event differs from the known drift of the instance.
func (w *worker) mayHaveDrifted(seen *sdk.Instance) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seen.State != sdk.StateRunning || w.status.Phase < core.InstanceRunning || w.inst.Run != "" {
		return false
	}
	if hasOtherFacts(&w.status, seen) {
		return true
	}
	if known := w.status.Drift; seen.Drift != nil {
		if known == nil {
			return len(seen.Drift.Changes) > 0
		}
		return len(seen.Drift.Changes) == 0 || known.Urgent != seen.Drift.Urgent || known.Stopping != seen.Drift.Stopping
	}
	return (seen.Fingerprint != w.status.Fingerprint) != (w.status.Drift != nil)
}

// hasOtherFacts reports whether the status lacks the zone of an instance, or the reason why its drift is unknown.
func hasOtherFacts(s *core.InstanceStatus, seen *sdk.Instance) bool {
	return cmp.Or(seen.Zone, s.Zone) != s.Zone || !cause.IsSame(s.Uncompared, whyUncompared(seen))
}

func whyUncompared(seen *sdk.Instance) string {
	if seen.Drift == nil {
		return ""
	}
	return shortened(seen.Drift.Unknown)
}
