package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/rollout"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// environments are the environments that a change affects.
type environments struct {
	after  map[string]core.Environment // by name, as they are after the change
	member map[string]string           // the environment of a service
	rolls  map[string]bool             // services that get another revision
}

// joinEnvironments completes a set and its plan. The services of an environment call each other's new revisions, so
// those that call a changed service get a new revision, too.
func (e *Engine) joinEnvironments(
	ctx context.Context, r state.Reader, set *core.Set, plan *core.Plan,
) (*environments, error) {
	joined, err := affectedEnvironments(r, set)
	if err != nil {
		return nil, err
	}
	if len(joined.after) == 0 && !hasPins(r, set) {
		return joined, nil
	}
	declared := len(set.Services)
	for i := range set.Services {
		set.Services[i].Spec = set.Services[i].Spec.WithoutPins()
	}
	for _, name := range slices.Sorted(maps.Keys(joined.after)) {
		was, _ := state.Environments.Get(r, name) // a service that leaves must not call fixed revisions any more
		if err := e.addMembers(r, slices.Concat(joined.after[name].Services, was.Services), name, set, plan); err != nil {
			return nil, err
		}
	}
	pinCalls(r, joined, set, plan)
	for i := range set.Services {
		if joined.rolls[set.Services[i].Name] && joined.member[set.Services[i].Name] != "" {
			if err := checkStrategy(&set.Services[i], joined.member[set.Services[i].Name]); err != nil {
				return nil, err
			}
		}
	}
	if err := joined.checkPreviews(set); err != nil {
		return nil, err
	}
	joined.warnOfInnerCanaries(set, plan)
	joined.dropUnchanged(set, plan, declared)
	for _, name := range slices.Sorted(maps.Keys(joined.after)) {
		is := joined.after[name]
		if err := mayChangeEnvironment(ctx, r, &is, joined.rolls); err != nil {
			return nil, err
		}
		plan.Environments = append(plan.Environments, joined.plan(r, &is))
	}
	return joined, nil
}

// affectedEnvironments returns the environments that a set declares, or that have a service of it.
func affectedEnvironments(r state.Reader, set *core.Set) (*environments, error) {
	e := &environments{after: map[string]core.Environment{}, member: map[string]string{}, rolls: map[string]bool{}}
	if len(set.Environments) > 0 {
		if err := state.CheckLevel(r, "an environment", core.LevelDelivery); err != nil {
			return nil, err
		}
	}
	all := map[string]core.Environment{}
	for name, is := range state.Environments.All(r) {
		all[name] = is
	}
	for _, d := range set.Environments {
		is, exists := all[d.Name]
		if !exists {
			is = core.Environment{Format: core.Format, Name: d.Name}
		}
		is.Services, is.PreviewHost = d.Services, d.PreviewHost
		all[d.Name], e.after[d.Name] = is, is
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		is := all[name]
		for _, service := range is.Services {
			if other := e.member[service]; other != "" {
				return nil, core.Errorf(core.CodeInvalid,
					"service %q belongs to the environments %q and %q, and can switch with one only", service, other, name).
					WithObject(core.KindEnvironment, name).WithHint("remove it from one of them")
			}
			e.member[service] = name
			if slices.ContainsFunc(set.Services, func(d core.Declared) bool { return d.Name == service }) {
				e.after[name] = is
			}
		}
	}
	return e, nil
}

// hasPins reports whether a service of the set has pinned calls, because it was in an environment.
func hasPins(r state.Reader, set *core.Set) bool {
	return slices.ContainsFunc(set.Services, func(d core.Declared) bool {
		svc, _ := state.Services.Get(r, d.Name)
		rev, _ := state.Revisions.Get(r, core.RevisionID(d.Name, svc.Revision))
		return slices.ContainsFunc(rev.Spec.Calls, func(c core.Call) bool { return c.Revision != 0 })
	})
}

// addMembers adds the services of an environment that the set does not declare, as they are.
func (e *Engine) addMembers(
	r state.Reader, services []string, environment string, set *core.Set, plan *core.Plan,
) error {
	for _, name := range services {
		if slices.ContainsFunc(set.Services, func(d core.Declared) bool { return d.Name == name }) {
			continue
		}
		svc, exists := state.Services.Get(r, name)
		rev, has := state.Revisions.Get(r, core.RevisionID(name, cmp.Or(svc.Revision, svc.Active)))
		if !exists || svc.Deleting || !has {
			return core.Errorf(core.CodeInvalid, "environment %q has the service %q, which does not exist", environment, name).
				WithObject(core.KindEnvironment, environment).
				WithHint("apply that service before, or together with the environment; or remove it from services")
		}
		same := core.Declared{Name: name, Count: svc.Count, KeepCount: true, Spec: rev.Spec, IgnoreErrors: svc.IgnoreErrors}
		sp, err := e.planService(r, &same)
		if err != nil {
			return err
		}
		set.Services, plan.Services = append(set.Services, same), append(plan.Services, sp)
	}
	return nil
}

// checkStrategy refuses services that cannot switch at the same moment as others.
func checkStrategy(d *core.Declared, environment string) error {
	if s := d.Spec.Rollout.Strategy; (s == core.StrategyBlueGreen || s == core.StrategyCanary) && !d.Spec.Single {
		return nil
	}
	what := fmt.Sprintf("has the strategy %q", d.Spec.Rollout.Strategy)
	if d.Spec.Single {
		what = "can have only one instance"
	}
	return core.Errorf(core.CodeInvalid, "service %q %s, so it cannot switch together with the environment %q",
		d.Name, what, environment).
		WithObject(core.KindService, d.Name).
		WithHint("remove it from the environment: the old and the new revisions of the others can both call it; or "+
			"use the strategy %q", core.StrategyBlueGreen)
}

// mayChangeEnvironment refuses a deployer changes of services that are not in its token.
func mayChangeEnvironment(ctx context.Context, r state.Reader, is *core.Environment, rolls map[string]bool) error {
	caller := identity.CallerOf(ctx)
	if caller.Role != core.AccessDeployer {
		return nil
	}
	was, exists := state.Environments.Get(r, is.Name)
	changed := !exists || !slices.Equal(was.Services, is.Services) || was.PreviewHost != is.PreviewHost
	for _, service := range slices.Concat(was.Services, is.AllServices()) {
		if changed && !caller.MayChange(service) || rolls[service] && !admission.MayChangeOrOwns(r, caller, service) {
			return core.Errorf(core.CodeDenied,
				"%s may not change the service %q, which would change together with environment %q",
				caller.Principal, service, is.Name).
				WithObject(core.KindEnvironment, is.Name).
				WithHint("an administrator can give you a token that names all services of the environment")
		}
		if !slices.Contains(is.AllServices(), service) {
			if err := admission.MayDetach(r, caller, service); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkPreviews refuses a preview host at which two routes would answer the same requests.
func (e *environments) checkPreviews(set *core.Set) error {
	taken := map[string]string{}
	for i := range set.Services {
		environment := e.after[e.member[set.Services[i].Name]]
		if environment.PreviewHost == "" {
			continue
		}
		for _, route := range core.MainRoutes(set.Services[i].Spec.Routes) {
			if route.Protocol != core.ProtocolHTTP {
				continue
			}
			at := strings.Join([]string{environment.Name, route.Driver, route.Target, route.Listen, route.Path}, " ")
			if other := taken[at]; other != "" {
				return core.Errorf(core.CodeInvalid, "the routes %q and %q would both answer the preview host %s of environment %q",
					other, route.Name, environment.PreviewHost, environment.Name).
					WithObject(core.KindEnvironment, environment.Name).
					WithHint("give them different paths or ports, or remove the preview block: the preview header works without it")
			}
			taken[at] = route.Name
		}
	}
	return nil
}

// warnOfInnerCanaries warns of a canary at a service without a route that others of its environment call, unless
// requests enter through a canary, too. These calls go to fixed revisions, so the new one gets none.
func (e *environments) warnOfInnerCanaries(set *core.Set, plan *core.Plan) {
	for i := range set.Services {
		inner := &set.Services[i]
		environment := e.member[inner.Name]
		if environment == "" || !e.rolls[inner.Name] || len(inner.Spec.Rollout.Canary) == 0 || len(inner.Spec.Routes) > 0 {
			continue
		}
		calls := func(d core.Declared) bool { return d.Spec.Pin(inner.Name) != 0 }
		shares := func(d core.Declared) bool {
			return e.member[d.Name] == environment && len(d.Spec.Routes) > 0 && len(d.Spec.Rollout.Canary) > 0
		}
		if slices.ContainsFunc(set.Services, calls) && !slices.ContainsFunc(set.Services, shares) {
			plan.Services[i].Warnings = append(plan.Services[i].Warnings, fmt.Sprintf(
				"its canary gets no calls from the services of environment %q: declare the canary at the service "+
					"where requests enter", environment))
		}
	}
}

// dropUnchanged removes the services that joinEnvironments has added without need, and sorts the others.
func (e *environments) dropUnchanged(set *core.Set, plan *core.Plan, declared int) {
	type pair struct {
		d  core.Declared
		sp core.ServicePlan
	}
	var pairs []pair
	for i := range set.Services {
		if i < declared || e.rolls[set.Services[i].Name] {
			pairs = append(pairs, pair{set.Services[i], plan.Services[i]})
		}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int { return strings.Compare(a.d.Name, b.d.Name) })
	set.Services, plan.Services = make([]core.Declared, len(pairs)), make([]core.ServicePlan, len(pairs))
	for i := range pairs {
		set.Services[i], plan.Services[i] = pairs[i].d, pairs[i].sp
	}
}

// plan describes the change of an environment.
func (e *environments) plan(r state.Reader, is *core.Environment) core.EnvironmentPlan {
	p := core.EnvironmentPlan{Environment: is.Name, Action: core.ActionNone}
	was, exists := state.Environments.Get(r, is.Name)
	switch {
	case !exists:
		p.Action = core.ActionCreate
	case !slices.Equal(was.Services, is.Services) || was.PreviewHost != is.PreviewHost:
		p.Action = core.ActionUpdate
		if before, after := strings.Join(was.Services, ", "), strings.Join(is.Services, ", "); before != after {
			p.Diff = append(p.Diff, core.Diff{Path: "services", Old: before, New: after})
		}
		if was.PreviewHost != is.PreviewHost {
			p.Diff = append(p.Diff, core.Diff{Path: "preview.host", Old: was.PreviewHost, New: is.PreviewHost})
		}
	}
	for _, service := range is.Services {
		if e.rolls[service] {
			p.Switches = append(p.Switches, service)
		} else {
			p.Stays = append(p.Stays, service)
		}
	}
	return p
}

// begin stores the environments, and returns for each service that changes the rollout of its environment to which its
// own belongs. Services that do not change keep their rollouts in progress.
func (e *environments) begin(tx *state.Tx, w *planning.Writer) map[string]*core.EnvironmentRollout {
	out := map[string]*core.EnvironmentRollout{}
	for _, name := range slices.Sorted(maps.Keys(e.after)) {
		is := e.after[name]
		was, exists := state.Environments.Get(tx, name)
		if !exists {
			is.Created = w.Now
		}
		if slices.ContainsFunc(is.Services, func(s string) bool { return e.rolls[s] }) {
			is.Rollouts++
		}
		if exists && was.Rollouts == is.Rollouts && slices.Equal(was.Services, is.Services) &&
			was.PreviewHost == is.PreviewHost {
			continue
		}
		state.Environments.Put(tx, name, is)
		if was.Rollouts == is.Rollouts {
			continue
		}
		for _, service := range is.Services {
			if e.rolls[service] {
				out[service] = &core.EnvironmentRollout{Name: name, Number: is.Rollouts}
			} else {
				rejoin(tx, w, service, is.Rollouts)
			}
		}
	}
	return out
}

// rejoin keeps the rollout in progress of a service that a new rollout of its environment does not change.
func rejoin(tx *state.Tx, w *planning.Writer, service string, number int) {
	view, exists := planning.View(tx, service, tx.Seq())
	if !exists {
		return
	}
	if change, has := rollout.Rejoin(view, number, w.Now); has {
		w.Advance(tx, view, change)
	}
}
