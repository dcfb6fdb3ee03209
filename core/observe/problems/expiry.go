package problems

import (
	"fmt"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/platform/identity/token"
	"github.com/instarhq/instar/core/state"
)

const (
	// shortLife is the longest lifetime of something that is meant to end, such as a token for one job.
	shortLife = 7 * 24 * time.Hour
	// expiredTokenAge is how long a token stays a problem after its end.
	expiredTokenAge = 7 * 24 * time.Hour

	expiryLayout = "2006-01-02 15:04 MST"
)

// isEnding reports whether something long-lived is near its end, or past it. until is zero if it has no end.
func isEnding(since, until, now time.Time) bool {
	life := until.Sub(since)
	return life > shortLife && until.Sub(now) < min(expiryWarning, life/2)
}

// tokenRisks names the long-lived tokens and client certificates that are in use and expire. It does not tell their
// rights, because viewers read it.
func tokenRisks(v *state.View, reports []hosts.Report, now time.Time) (out []core.Risk) {
	for id, t := range state.Tokens.All(v) {
		var used time.Time
		for i := range reports {
			if day := reports[i].TokenUses[id]; day.After(used) {
				used = day
			}
		}
		if now.Sub(used) > token.InUseFor || !isEnding(t.Created, t.Expires, now) {
			continue
		}
		if now.Sub(t.Expires) > expiredTokenAge || hasSuccessor(v, &t) {
			continue
		}

		verb := "expires"
		if now.After(t.Expires) {
			verb = "has expired"
		}
		_, name, _ := strings.Cut(t.Principal, ":")
		out = append(out, about(t.Principal, risk(core.ProblemTokenExpires, core.SeverityWarning,
			core.Hintf("give its users a new one with the rights that `%s` shows, then: %s", core.Command("token list"),
				core.Command("token revoke", name)),
			"%s %s on %s, and was last used on %s",
			t.Principal, verb, t.Expires.UTC().Format(expiryLayout), used.Format(time.DateOnly))))
	}
	return out
}

// hasSuccessor reports whether the name of an expired token was given to a new one.
func hasSuccessor(v *state.View, t *core.Token) bool {
	for id, other := range state.Tokens.All(v) {
		if other.Principal == t.Principal && state.Tokens.Created(v, id) > state.Tokens.Created(v, t.ID) {
			return true
		}
	}
	return false
}

// endingRisks names the long-lived exceptions, decisions and copies of environments that end soon. They are notices,
// because a person has chosen that end.
func endingRisks(v *state.View, now time.Time) (out []core.Risk) {
	add := func(service, subject string, since, until time.Time, what string, hint core.Hint) {
		if isEnding(since, until, now) && now.Before(until) {
			out = append(out, about(subject, serviceRisk(service, core.ProblemExpiresSoon, core.SeverityNotice, hint,
				"%s on %s", what, until.UTC().Format(expiryLayout))))
		}
	}

	for _, e := range state.Exceptions.All(v) {
		if !isExceptedAt(v, e.Policy, e.Service, e.Until) {
			add(e.Service, e.Policy, e.Since, e.Until,
				fmt.Sprintf("the exception of service %s from policy %s ends", e.Service, e.Policy),
				core.Hintf("if it is still needed: %s",
					core.Command("policy except", e.Policy, e.Service, "-for", "720h", "-reason", "TEXT")))
		}
	}
	for id, t := range state.Triages.All(v) {
		add(t.Service, id, t.Since, t.Until, "the decision about "+t.Vulnerability+" ends",
			core.Hintf("patch it, or decide again; `%s` has the reason", core.Command("vulnerabilities decisions")))
	}
	for name, e := range state.Environments.All(v) {
		add("", name, e.Created, e.Until, fmt.Sprintf("the copy %s of environment %s is removed", name, e.CopyOf),
			core.Hintf("to update and keep it: %s",
				core.Command("environment copy", e.CopyOf, "-as", name, "-update", "-ttl", "30d")))
	}
	return out
}

// isExceptedAt reports whether a service has an exception from a policy that lasts beyond a time.
func isExceptedAt(v *state.View, policy, service string, at time.Time) bool {
	for _, e := range state.Exceptions.By(v, state.ByService, service) {
		if e.Policy == policy && e.Until.After(at) {
			return true
		}
	}
	return false
}
