package deploy

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/nodesettings"
	"github.com/instarhq/instar/core/state"
)

// A plan says what a person should know before the change. Rules of admission add their own warnings.

// warnOfWait turns the conflict with a rollout that is ending into a warning, and reports whether err is one. Clients
// wait for that end between the plan and the apply.
func warnOfWait(plan *core.Plan, err error) bool {
	conflict, ok := core.AsError(err)
	if !ok || conflict.Code != core.CodeConflict {
		return false
	}
	for i := range plan.Services {
		if sp := &plan.Services[i]; strings.HasPrefix(conflict.Object, string(core.KindRollout)+"/"+sp.Service+"/") {
			sp.Warnings = append(sp.Warnings, conflict.Message+": an apply must wait until it has ended")
			return true
		}
	}
	return false
}

// warnOfSource warns a client that changes a service which a source declares.
func warnOfSource(r state.Reader, principal string, sp *core.ServicePlan) {
	if sp.Action == core.ActionNone {
		return
	}
	if owner := (core.Source{Name: state.SourceOf(r, sp.Service)}); owner.Name != "" && owner.Principal() != principal {
		sp.Warnings = append(sp.Warnings,
			fmt.Sprintf("the source %q declares this service: a change that is not in Git lasts only until its "+
				"declaration changes there", owner.Name))
	}
}

// warnNotHeld warns of routes that refuse requests while the instance of a service is replaced.
func warnNotHeld(r state.Reader, s *core.Spec) (warnings []string) {
	if s.Rollout.Strategy != core.StrategyRecreate {
		return nil
	}
	for i := range s.Routes {
		if route := &s.Routes[i]; !admission.CanHold(r, route.Driver) {
			warnings = append(warnings,
				fmt.Sprintf("requests of route %q fail between the end of the old instance and the start of the new "+
					"one: the traffic driver %s cannot hold them, unlike proxy",
					route.Name, route.Driver))
		}
	}
	return warnings
}

// describeMissingCertificates returns a line for each certificate that a service needs and that has not been issued
// yet.
func describeMissingCertificates(r state.Reader, s *core.Spec) (lines []string) {
	for i := range s.Routes {
		route := &s.Routes[i]
		if !route.TLS.IsManaged() {
			continue
		}
		c, _ := state.Certificates.Get(r, state.CertificateHost(r, route))
		var line string
		switch {
		case c.Value != 0:
			continue
		case c.Failure != "":
			line = fmt.Sprintf("route %s has no certificate for %s yet: %s", route.Name, route.Host, c.Failure)
		case route.HasWildcard():
			line = fmt.Sprintf("route %s waits for a certificate for %s: the acme block of the voters must have a dns "+
				"block for that zone. If they lack it, %s", route.Name, route.Host, nodesettings.DNSHint(route.Host))
		default:
			line = fmt.Sprintf("route %s waits for a certificate for %s: the certificate authority must reach the "+
				"traffic nodes by that name, at port 80, or at 443 for the challenge tls-alpn-01, unless a dns block "+
				"has its zone", route.Name, route.Host)
		}
		if !slices.Contains(lines, line) {
			lines = append(lines, line)
		}
	}
	return lines
}
