package problems

import (
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/core/observe/hosts"
	"github.com/instarhq/instar/core/state"
)

const (
	// Failed requests are a problem from this number and share on, during hosts.RequestWindow.
	minFailedRequests, minFailedShare, criticalFailedShare = 10, 0.1, 0.5
	// expiryWarning is how long before its end a certificate file, a token or the like is a problem.
	expiryWarning = 14 * 24 * time.Hour
)

// routeRisks returns the routes that a traffic target cannot put into effect.
func routeRisks(v *state.View) (out []core.Risk) {
	for name, route := range state.Routes.All(v) {
		var nodes []string
		var cause *core.Failure
		works := false
		for _, status := range state.RouteStatuses.By(v, state.ByParent, name) {
			switch {
			case !isAnswering(v, status.Node):
			case status.Failure == "":
				works = true
			default:
				nodes = append(nodes, status.Node)
				cause = &core.Failure{Message: status.Failure, Node: status.UnreachedNode()}
			}
		}
		if len(nodes) == 0 || route.Removed {
			continue
		}

		// The links to a member list it until it has ended. The loss of its node is a problem of its own.
		if m := state.MembershipOf(v, route.Service); m != nil && m.Node != "" && !isAnswering(v, m.Node) {
			continue
		}
		r := serviceRisk(route.Service, core.ProblemRouteFails, criticalIf(!works),
			core.Hintf("remove the cause there; details: %s", core.Command("route show", name)),
			"route %s is not in effect on %s", name, listSome(nodes))
		r.Subject = name
		r.Cause = cause
		r.Next = "retries every few seconds"
		out = append(out, r)
	}
	return out
}

// certificateFileRisks returns the routes with a certificate file that has expired on a node, or soon will.
func certificateFileRisks(v *state.View, reports []hosts.Report, now time.Time) (out []core.Risk) {
	for name, route := range state.Routes.All(v) {
		var nodes []string
		var first time.Time
		for i := range reports {
			if until, has := reports[i].Expiries[name]; has && until.Sub(now) < expiryWarning {
				nodes = append(nodes, reports[i].Usage.Node)
				if first.IsZero() || until.Before(first) {
					first = until
				}
			}
		}
		if len(nodes) == 0 || route.Spec.TLS == nil {
			continue
		}
		verb, since := "expires", time.Time{}
		if now.After(first) {
			verb, since = "has expired", first
		}
		r := serviceRisk(route.Service, core.ProblemCertificate, criticalIf(now.After(first)),
			core.Hintf("replace %s and its key on %s, or let instar renew it: acme in the tls block", route.Spec.TLS.Certificate,
				listSome(nodes)),
			"the certificate of route %s %s on %s", name, verb, first.UTC().Format("2006-01-02 15:04 MST"))
		r.Subject, r.Since = name, since
		out = append(out, r)
	}
	return out
}

// hasJustMoved reports whether the counted requests of a service may include the pause of a move or a failover.
func hasJustMoved(v *state.View, service string, now time.Time) bool {
	move, _ := state.VolumeMoveOf(v, service)
	return move.State == core.VolumeFencing || move.IsResuming() || now.Sub(move.Resumed).Abs() < 2*hosts.RequestWindow
}

// requestRisks returns the services that answer many requests with errors, whatever their health checks say.
func requestRisks(v *state.View, reports []hosts.Report, now time.Time) (out []core.Risk) {
	for name, svc := range state.Services.All(v) {
		if svc.Count == 0 {
			continue // it was stopped, so its routes must fail
		}
		if state.EnsembleOf(v, name) != nil {
			continue // the other members keep calling it in each of its turns
		}

		var total, failed float64
		for i := range reports {
			total, failed = total+reports[i].Requests[name].Total, failed+reports[i].Requests[name].Failed
		}
		if failed >= minFailedRequests && failed >= total*minFailedShare {
			hint := core.Hintf("read `%s`", core.Command("logs", name))
			newest, _ := state.Rollouts.Get(v, core.RolloutID(name, svc.Rollouts))
			if back := undo.Hint(&newest, &svc); !back.IsZero() {
				hint = core.Hintf("%s; if a deploy has caused it, %s", hint, back)
			}
			if hasJustMoved(v, name, now) {
				hint = core.Hintf("it had no instance while its data went to another node; " +
					"this ends a minute after it serves again")
			}
			out = append(out, serviceRisk(name, core.ProblemRequestsFail, criticalIf(failed >= total*criticalFailedShare),
				hint, "service %s: %.0f %% of the requests of the last minute got a 5xx answer, or none", name, 100*failed/total))
		}
	}
	return out
}
