package admission

import (
	"cmp"
	"net"
	"reflect"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/decide/routeset"
	"github.com/instarhq/instar/core/state"
)

// warnOfRoutes says where the routes of the new revisions do not do what they seem to declare.
func (p *Proposal) warnOfRoutes(r state.Reader) {
	for s := range p.changes {
		if !isReplacing(*s) {
			continue
		}
		p.warnOfBypasses(s)

		svc, _ := state.Services.Get(r, s.Name)
		active, exists := state.Revisions.Get(r, core.RevisionID(s.Name, svc.Active))
		if exists && p.Kind == KindApply && !reflect.DeepEqual(active.Spec.Routes, s.Spec.Routes) {
			p.warnOfSharing(s, &active.Spec)
		}
	}
}

// warnOfBypasses names the open routes that lead around a guard, once for each pair of blocks.
func (p *Proposal) warnOfBypasses(s *Proposed) {
	named := map[[2]string]bool{}
	for _, b := range routeset.FindBypasses(s.Spec.Routes) {
		host, _, _ := net.SplitHostPort(b.Open.Listen)
		isLocal := b.Open.Listen != b.Guarded.Listen && interfaceAddress(host).IsLoopback() // as for smoke checks
		pair := [2]string{b.Guarded.BlockName(), b.Open.BlockName()}
		if isLocal || named[pair] {
			continue
		}

		named[pair] = true
		p.warn(s.Name, "the guard of route %s does not protect %s on %s: route %s serves that to anyone. "+
			"To guard it, declare a guarded route with this listener, host and path",
			pair[0], b.Open.Host+cmp.Or(b.Path, "/"), b.Open.Listen, pair[1])
	}
}

// warnOfSharing says what a change of routes means for the time before the switch.
func (p *Proposal) warnOfSharing(s *Proposed, active *core.Spec) {
	const old, next = 1, 2
	shared, steps := rollout.RoutesBeforeSwitch(active, s.Spec), &s.Spec.Rollout
	for _, check := range steps.Smoke {
		if !routeset.CanCheck(shared, next, check.Route) {
			p.warn(s.Name, noSmokeWarning, check.Route)
		}
	}

	if steps.Approval == nil && len(steps.Canary) == 0 {
		return // the switch follows at once
	}
	for _, route := range shared {
		stays := slices.ContainsFunc(s.Spec.Routes, func(r core.RouteSpec) bool { return r.Name == route.Spec.Name })
		switch {
		case route.Declared[next] == nil && stays:
			p.warn(s.Name, "route %s has no preview and no canary in this rollout, because the two revisions need "+
				"different settings for its requests; change routes and code in separate rollouts", route.Spec.BlockName())
		case !route.HasGuardsOf(old):
			p.warn(s.Name, "the new guard of route %s applies to all clients before the switch, as soon as the new "+
				"revision can be reached", route.Spec.BlockName())
		}
	}
}

const noSmokeWarning = "its smoke checks do not run in this rollout: route %s gets its address or its settings only " +
	"at the switch"
