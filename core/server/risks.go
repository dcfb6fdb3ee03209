package server

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/platform/clock"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
	"github.com/instarhq/instar/sdk/kit/english"
)

// asOf returns when this node's state was last known to be current; zero: it is current, as there is a leader.
func (s *server) asOf() time.Time {
	if s.Heard == nil || s.Leader() != "" {
		return time.Time{}
	}
	return s.Heard().UTC().Round(0)
}

// blockedBy returns what all services wait for, such as a leader; empty: nothing.
func (s *server) blockedBy(v *state.View) string {
	switch {
	case !s.asOf().IsZero():
		return "a leader: changes and replacements need one (instar cluster status)"
	case state.IsFrozen(v):
		return "the approval of the recovery: nothing changes before (instar recovery show)"
	}
	return ""
}

// waitsFor returns what a service waits for to have its desired instances; empty: nothing, or not known.
func (s *server) waitsFor(v *state.View, svc *core.Service) string {
	if why := s.blockedBy(v); why != "" {
		return why
	}
	if held, is := state.HeldBy(v, svc); is && held.Instance != "" {
		return fmt.Sprintf("node %s, which is %s: %s may still run there, and no other instance may run beside it", held.Node.Node, held.Node.Text(), held.Instance)
	}
	if svc.Unplaced != nil {
		return "room for " + unplaced(svc.Unplaced)
	}
	return ""
}

// unplaced returns a text such as "2 instances: wanted 2, room for 0: …".
func unplaced(u *core.Unplaced) string {
	return english.Count(u.Instances, "instance") + ": " + u.Reason
}

// risks returns the problems that need an operator, worst first.
func (s *server) risks(v *state.View) []core.Risk {
	var out []core.Risk
	if since := s.asOf(); !since.IsZero() {
		out = append(out, risk(core.SeverityCritical, "instar cluster status names the missing voters, and what to do",
			"no leader since %s: no changes and no replacements, and this status is from then", since.Format("2006-01-02 15:04:05 MST")))
	}
	if state.IsFrozen(v) {
		out = append(out, risk(core.SeverityCritical, "instar recovery show lists what was found; then: instar recovery approve",
			"the cluster was restored: no changes and no replacements until the recovery is approved"))
	}
	if len(out) > 0 {
		return out // the other problems cannot be solved before
	}
	return append(s.clockRisk(), s.serviceRisks(v)...)
}

// clockRisk returns a risk if this node's clock was corrected by so much that schedules would need long to follow it.
func (s *server) clockRisk() []core.Risk {
	if s.Steady == nil {
		return nil
	}
	offset := s.Steady().Sub(s.Now())
	if offset.Abs() <= clock.MaxStep {
		return nil
	}
	return []core.Risk{risk(core.SeverityWarning, "if the clock is right now, restart instard there; instances keep running",
		"the clock of %s was set while instard ran: schedules and deadlines are %s the clock", s.Node, clock.DescribeOffset(offset))}
}

// serviceRisks returns the problems of services.
func (s *server) serviceRisks(v *state.View) []core.Risk {
	var out []core.Risk
	for name, svc := range state.Services.All(v) {
		if held, is := state.HeldBy(v, &svc); is && held.Instance != "" {
			out = append(out, risk(core.SeverityCritical, "if you have made sure that it is off: instar cluster remove "+held.Node.Node,
				"service %s waits for node %s, which is %s: %s may still run there, and no other instance may run beside it",
				name, held.Node.Node, held.Node.Text(), held.Instance))
		} else if vol, is := state.LostVolume(v, &svc); is {
			out = append(out, risk(core.SeverityCritical, fmt.Sprintf("restore its data with `instar volume restore` (`instar volume snapshot list %s` shows snapshots), "+
				"or begin with an empty volume: instar volume remove %s", name, vol.ID()),
				"service %s waits for volume %s, which was on node %s: that is not in the cluster any more", name, vol.ID(), vol.Node))
		} else if svc.Unplaced != nil {
			out = append(out, risk(core.SeverityWarning, "start missing nodes or add some, scale services down, or lower the requirements of this one",
				"service %s has no room for %s", name, unplaced(svc.Unplaced)))
		}
		revision, _ := state.Revisions.Get(v, core.RevisionID(name, svc.Revision))
		for _, line := range core.LimitsNotKept(&revision.Spec, state.Nodes.All(v)) {
			out = append(out, risk(core.SeverityWarning, "", "service %s: %s", name, line))
		}
	}
	out = append(out, slices.Concat(deploy.CopyRisks(v, s.Now()), deploy.RouteRisks(v, s.Now()))...)
	out = append(out, s.certificateRisks(v)...)
	out = append(out, volumeRisks(v)...)
	out = append(out, sourceRisks(v)...)
	out = append(out, taskRisks(v)...)
	out = append(out, snapshotRisks(v)...)
	out = append(out, s.recoveryRisks(v)...)
	return append(append(append(out, s.vulnerabilityRisks(v)...), s.policyRisks(v)...), s.imbalanceRisk(v)...)
}

// certificateRisks returns a risk for each certificate of a route that cannot be issued or renewed.
func (s *server) certificateRisks(v *state.View) []core.Risk {
	var out []core.Risk
	for host, c := range state.Certificates.All(v) {
		if c.Failure == "" || len(state.CertificateRoutes(v, host)) == 0 {
			continue
		}
		hint := "mend that, then: instar certificate renew " + host
		switch now := s.Now(); {
		case c.Value == 0:
			out = append(out, risk(core.SeverityWarning, hint, "no certificate for %s yet: %s", host, c.Failure))
		case !c.Valid(now):
			out = append(out, risk(core.SeverityCritical, hint, "the certificate for %s has expired on %s and cannot be renewed: %s", host, c.Until.Format(time.DateOnly), c.Failure))
		default:
			out = append(out, risk(core.SeverityWarning, hint, "the certificate for %s cannot be renewed, and is valid until %s: %s", host, c.Until.Format("2006-01-02 15:04 MST"), c.Failure))
		}
	}
	return out
}

func risk(severity core.Severity, hint, format string, args ...any) core.Risk {
	return core.Risk{Severity: severity, Message: fmt.Sprintf(format, args...), Hint: hint}
}

// refusalAge is the time for which the status shows that a policy has refused to scale a service.
const refusalAge = time.Hour

// policyRisks returns one problem for each violated policy, and for each service that a policy prevents from scaling.
func (s *server) policyRisks(v *state.View) []core.Risk {
	type found struct {
		services []string
		first    core.PolicyViolation
	}
	var order []string
	by := map[string]*found{}
	for _, x := range state.Violations.All(v) {
		if x.Level == core.PolicyObserves || x.Exception != "" {
			continue
		}
		f := by[x.Policy]
		if f == nil {
			f = &found{first: x}
			by[x.Policy], order = f, append(order, x.Policy)
		}
		f.services = append(f.services, x.Service)
	}
	var out []core.Risk
	for _, name := range order {
		f := by[name]
		if len(f.services) == 1 {
			out = append(out, risk(core.SeverityWarning, "instar policy show "+name, "service %s violates policy %s since %s: %s",
				f.first.Service, name, f.first.Since.UTC().Format("2006-01-02 15:04 MST"), f.first.Message))
			continue
		}
		out = append(out, risk(core.SeverityWarning, "instar policy violations -policy "+name, "%d services violate policy %s: %s", len(f.services), name, listSome(f.services)))
	}
	for _, r := range state.Refusals.All(v) {
		if r.By == "autoscaler" && s.Now().Sub(r.At) < refusalAge {
			out = append(out, risk(core.SeverityWarning, fmt.Sprintf("instar policy except %s %s -for 24h -reason TEXT lets it scale", r.Policy, r.Service),
				"policy %s prevents service %s from scaling: %s", r.Policy, r.Service, r.Message))
		}
	}
	return out
}

// vulnerabilityRisks returns one problem if vulnerabilities are exploited or overdue.
func (s *server) vulnerabilityRisks(v *state.View) []core.Risk {
	all := vulnerabilities.View(v, vulnerabilities.Filter{}, s.Now())
	var which, urgent []string
	for i := range all.Items {
		item := &all.Items[i]
		if item.Status != core.VulnerabilityOpen || !item.Exploited && !item.Overdue {
			continue
		}
		which = append(which, item.ID)
		for j := range item.Services {
			if a := &item.Services[j]; a.Status == core.VulnerabilityOpen && !slices.Contains(urgent, a.Where()) {
				urgent = append(urgent, a.Where())
			}
		}
	}
	if len(which) == 0 {
		return nil
	}
	severity := core.SeverityWarning
	if all.Counts.Exploited > 0 {
		severity = core.SeverityCritical
	}
	return []core.Risk{risk(severity, "instar vulnerabilities", "vulnerabilities: %d exploited, %d overdue (%s), in %s", all.Counts.Exploited, all.Counts.Overdue, listSome(which), listSome(urgent))}
}

// listSome returns a text such as "web, api, shop and 4 more". It names a fourth one instead of "and 1 more".
func listSome(names []string) string {
	if len(names) == 4 {
		return strings.Join(names, ", ")
	}
	return english.Some(names, 3)
}
