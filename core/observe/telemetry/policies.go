package telemetry

import (
	"time"

	"github.com/instarhq/instar/core/state"
)

var (
	policyViolations = gauge("instar_policy_violations",
		"Running services that break a policy and have no exception. From the leader only.", "policy", "level")
	policyExceptions = gauge("instar_policy_exceptions",
		"Exceptions from a policy that have not ended. From the leader only.", "policy")
	policyRefusedAt = gauge("instar_policy_refusal_timestamp_seconds",
		"When a policy refused a change last. From the leader only.", "policy")
)

// addPolicies adds violations, exceptions and refusals of the policies that are in force.
func (o output) addPolicies(view *state.View, now time.Time) {
	violations, exceptions, refused := map[string]int{}, map[string]int{}, map[string]time.Time{}
	for _, v := range state.Violations.All(view) {
		if v.Exception == "" {
			violations[v.Policy]++
		}
	}
	for _, e := range state.Exceptions.All(view) {
		if now.Before(e.Until) {
			exceptions[e.Policy]++
		}
	}
	for _, r := range state.Refusals.All(view) {
		if r.At.After(refused[r.Policy]) {
			refused[r.Policy] = r.At
		}
	}
	for name, p := range state.Policies.All(view) {
		if !p.Deleted.IsZero() {
			continue
		}
		o.add(policyViolations, float64(violations[name]), name, string(p.Spec.Level))
		o.add(policyExceptions, float64(exceptions[name]), name)
		o.addTime(policyRefusedAt, refused[name], name)
	}
}
