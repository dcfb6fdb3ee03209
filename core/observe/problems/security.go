package problems

import (
	"slices"
	"time"

	"github.com/instarhq/instar/core/deploy/secrets"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/vulnerabilities"
)

// certificateRisks returns a risk for each certificate of a route that cannot be issued or renewed.
func certificateRisks(v *state.View, now time.Time) []core.Risk {
	var out []core.Risk
	for host, c := range state.Certificates.All(v) {
		if c.Failure == "" || len(state.CertificateRoutes(v, host)) == 0 {
			continue
		}
		hint := core.Hintf("mend that, then: %s", core.Command("certificate renew", host))
		var r core.Risk
		switch {
		case c.Value == 0:
			r = risk(core.ProblemCertificate, core.SeverityWarning, hint, "no certificate for %s yet: %s", host, c.Failure)
		case !c.Valid(now):
			r = risk(core.ProblemCertificate, core.SeverityCritical, hint,
				"the certificate for %s has expired on %s and cannot be renewed: %s",
				host, c.Until.Format(time.DateOnly), c.Failure)
		default:
			r = risk(core.ProblemCertificate, core.SeverityWarning, hint,
				"the certificate for %s cannot be renewed, and is valid until %s: %s",
				host, c.Until.Format("2006-01-02 15:04 MST"), c.Failure)
		}
		r.Host, r.Next, r.NextAt = host, "orders it again", c.Again
		out = append(out, r)
	}
	return out
}

// refusalAge is the time for which the status shows that a policy has refused to scale a service.
const refusalAge = time.Hour

// policyRisks returns one problem for each violated policy, and for each service that a policy prevents from scaling.
func policyRisks(v *state.View, now time.Time) []core.Risk {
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
			out = append(out, about(name, serviceRisk(f.first.Service, core.ProblemPolicyViolated, core.SeverityWarning,
				core.Command("policy show", name).Hint(),
				"service %s violates policy %s since %s: %s",
				f.first.Service, name, f.first.Since.UTC().Format("2006-01-02 15:04 MST"), f.first.Message)))
			continue
		}
		out = append(out, about(name, risk(core.ProblemPolicyViolated, core.SeverityWarning,
			core.Command("policy violations", "-policy", name).Hint(),
			"%d services violate policy %s: %s", len(f.services), name, listSome(f.services))))
	}
	for _, r := range state.Refusals.All(v) {
		if r.By == "autoscaler" && now.Sub(r.At).Abs() < refusalAge && !isExceptedAt(v, r.Policy, r.Service, now) {
			out = append(out, about(r.Policy, serviceRisk(r.Service, core.ProblemPolicyBlocksScaling, core.SeverityWarning,
				core.Hintf("`%s` lets it scale",
					core.Command("policy except", r.Policy, r.Service, "-for", "24h", "-reason", "TEXT")),
				"policy %s prevents service %s from scaling: %s", r.Policy, r.Service, r.Message)))
		}
	}
	return out
}

// vulnerabilityRisks returns one problem if vulnerabilities are exploited or overdue.
func vulnerabilityRisks(v *state.View, now time.Time) []core.Risk {
	all := vulnerabilities.View(v, vulnerabilities.Filter{}, now)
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
	return []core.Risk{
		risk(core.ProblemVulnerabilities,
			severity, core.Command("vulnerabilities").Hint(), "vulnerabilities: %d exploited, %d overdue (%s), in %s",
			all.Counts.Exploited, all.Counts.Overdue, listSome(which), listSome(urgent)),
	}
}

// outdatedSecretRisks returns a risk for each service that serves an older value of a secret than the newest.
func outdatedSecretRisks(v *state.View) []core.Risk {
	var out []core.Risk
	for _, use := range secrets.OutdatedSecrets(v) {
		severity := core.SeverityWarning
		hint := core.Hintf("apply the service, or set the same value again: %s < FILE",
			core.Command("secret set", use.Secret))
		if use.Rollout != "" {
			severity, hint = core.SeverityNotice,
				core.Hintf("a rollout of the newest value is in progress: %s", core.Command("rollout watch", use.Rollout))
		}
		out = append(out, about(use.Secret, serviceRisk(use.Service, core.ProblemSecretOutdated, severity, hint,
			"service %s serves value %d of secret %s, but the newest is value %d",
			use.Service, use.Value, use.Secret, use.Newest)))
	}
	return out
}

// feedRisks returns the streams of the audit log that cannot send, and the advisories that cannot be updated.
func feedRisks(v *state.View) (out []core.Risk) {
	for name := range state.Streams.All(v) {
		if status, _ := state.StreamStates.Get(v, name); status.Failing != nil {
			r := risk(core.ProblemAuditStream, core.SeverityWarning,
				core.Hintf("check its receiver; `%s` shows the address and the cause", core.Command("audit stream list")),
				"the audit stream %s cannot deliver", name) // not all readers of the status may see the receiver's address
			r.Subject, r.Since, r.Next = name, status.Failing.Since, "retries, and continues where it has stopped"
			out = append(out, r)
		}
	}
	for name, source := range state.Advisories.All(v) {
		if source.Failure != "" {
			out = append(out, about(name,
				risk(core.ProblemAdvisories, core.SeverityWarning, core.Command("advisories list").Hint(),
					"the advisories %s cannot be updated, so new vulnerabilities stay unknown: %s", name, source.Failure)))
		}
	}
	return out
}
