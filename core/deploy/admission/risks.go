package admission

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Risks are what admission has allowed, but an operator should know of. The list of problems shows them.

// RouteRisks names the routes that get requests of other services. It is a warning if a token may change only the
// service that gets them.
func RouteRisks(r state.Reader, now time.Time) (risks []core.Risk) {
	var stored []spec.OwnedRoute
	for _, route := range state.Routes.All(r) {
		if !route.Removed && !route.IsChallenge() && route.Spec.Link == nil {
			stored = append(stored, spec.OwnedRoute{Service: route.Service, Route: &route.Spec})
		}
	}
	table, callers, family := newRequestTable(stored), limitedCallers(r, now), environmentFamilies(r)
	var foreign, others []string
	for _, taker := range stored {
		for _, loser := range table.losers(taker, true) {
			text := fmt.Sprintf("service %s gets the requests for %s instead of service %s",
				taker.Service, requestsText(taker.Route), loser.Service)
			if outsider := outsiderOf(callers, taker.Service, loser.Service); outsider != "" {
				foreign = append(foreign, fmt.Sprintf("%s, and %s may change only the first", text, outsider))
			} else if family[taker.Service] == "" || family[taker.Service] != family[loser.Service] {
				others = append(others, text)
			}
		}
	}
	hint := core.Hintf("`%s` shows all; if that is not intended, give one of the routes another host or port",
		core.Command("route list"))
	if len(foreign) > 0 {
		risks = append(risks, core.Risk{
			Code:     core.ProblemRouteOverlap,
			Severity: core.SeverityWarning, Message: "routes overlap: " + joinSome(foreign),
		}.WithHint("%s", hint))
	}
	if len(others) > 0 {
		risks = append(risks, core.Risk{
			Code:     core.ProblemRouteOverlap,
			Severity: core.SeverityNotice, Message: "routes overlap: " + joinSome(others),
		}.WithHint("%s", hint))
	}
	return append(risks, lostAddressRisks(r, stored)...)
}

// environmentFamilies returns the environment of each service that has one. For a service of a copy it is the original.
func environmentFamilies(r state.Reader) map[string]string {
	family := map[string]string{}
	for name, is := range state.Environments.All(r) {
		for _, service := range is.AllServices() {
			family[service] = cmp.Or(is.CopyOf, name)
		}
	}
	return family
}

// lostAddressRisks names services that declare an address which another service has, for example after an aborted
// handover.
func lostAddressRisks(r state.Reader, stored []spec.OwnedRoute) (risks []core.Risk) {
	for name, svc := range state.Services.All(r) {
		if svc.Deleting || svc.Active != svc.Revision {
			continue
		}
		rev, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		for _, claim := range ownedRoutes(name, &rev.Spec) {
			if holdsAddress(r, claim) {
				continue
			}
			if i := slices.IndexFunc(stored, func(o spec.OwnedRoute) bool {
				return o.Service != name && o.Route.HasAddressOf(claim.Route)
			}); i >= 0 {
				risks = append(risks, core.Risk{
					Code:     core.ProblemRouteOverlap,
					Severity: core.SeverityWarning, Service: name,
					Hint: "apply the service that must not have the address without its route",
					Message: fmt.Sprintf("route %s of service %s gets no requests: service %s has its address",
						claim.Route.Name, name, stored[i].Service),
				})
			}
		}
	}
	return risks
}

// CopyRisks names the services of copies that run although checkCopies would refuse them, and copies that cannot
// be removed at their end.
func CopyRisks(r state.Reader, now time.Time) (risks []core.Risk) {
	for name, is := range state.Environments.All(r) {
		if is.CopyOf == "" {
			continue
		}
		if !is.Until.IsZero() && now.After(is.Until) {
			if e, refused := core.AsError(checkNotCalled(r, &Proposal{Deletes: is.AllServices()})); refused {
				risks = append(risks, core.Risk{
					Code:     core.ProblemEnvironmentCopy,
					Severity: core.SeverityWarning, Service: strings.TrimPrefix(e.Object, string(core.KindService)+"/"),
					Message: fmt.Sprintf("the copy %s stays although its time is over: %s", name, e.Message),
				}.WithHint("%s", e.Advice()))
			}
		}
		callers := limitedCallers(r, now)
		for _, service := range is.AllServices() {
			svc, _ := state.Services.Get(r, service)
			rev, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
			for _, original := range originalsOf(r, service) {
				secrets, outsider := inheritedSecrets(r, &rev.Spec, original), outsiderOf(callers, service, original)
				if len(secrets) > 0 && outsider != "" {
					risks = append(risks, core.Risk{
						Code:     core.ProblemEnvironmentCopy,
						Severity: core.SeverityWarning, Service: service,
						Message: fmt.Sprintf("service %s of the copy %s has the secret %s of service %s, and %s may change only the copy",
							service, name, strings.Join(secrets, ", "), original, outsider),
					}.WithHint("if that is not intended: %s, then give the secret a new value",
						core.Command("environment remove", name, "-services")))
				}
			}
			if task := automaticTask(&rev.Spec); task != "" {
				if e, refused := core.AsError(CheckTaskOfCopy(r, service, &rev.Spec, task)); refused {
					risks = append(risks, core.Risk{
						Code:     core.ProblemEnvironmentCopy,
						Severity: core.SeverityWarning, Service: service, Message: e.Message,
					}.WithHint("%s", e.Advice()))
				}
			}
		}
	}
	return risks
}

// limitedCallers returns the tokens and Git sources that may change only some services.
func limitedCallers(r state.Reader, now time.Time) (callers []identity.Caller) {
	for _, t := range state.Tokens.All(r) {
		if t.Role == core.AccessDeployer && (t.Expires.IsZero() || now.Before(t.Expires)) {
			callers = append(callers, identity.Caller{Principal: t.Principal, Role: t.Role, Services: t.Services})
		}
	}
	for _, source := range state.Sources.All(r) {
		callers = append(callers, identity.Caller{
			Principal: source.Principal(), Role: core.AccessDeployer, Services: source.Spec.Services,
		})
	}
	return callers
}

// outsiderOf returns a caller that may change one service, but not the other; empty: none.
func outsiderOf(callers []identity.Caller, service, other string) string {
	i := slices.IndexFunc(callers, func(c identity.Caller) bool { return c.MayChange(service) && !c.MayChange(other) })
	if i < 0 {
		return ""
	}
	return callers[i].Principal
}

// joinSome joins the first few sentences.
func joinSome(sentences []string) string { return strings.Join(english.Shorten(sentences, 3), "; ") }
