package deploy

import (
	"cmp"
	"context"
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// proposal is a change of services as the rules of admission see it.
type proposal struct {
	kind      changeKind
	requester requester
	plans     bool // a plan: policies return verdicts and refuse nothing
	quiet     bool // as in Change
	services  []proposed

	configs              []core.Config // of the services
	signatures           Signatures    // newer than those in the store
	secrets              []core.DeclaredSecret
	declaredEnvironments []core.DeclaredEnvironment
	environments         map[string]string // by service; nil: no service starts for the first time
	prunes               []string          // as in Change

	// What the rules find:
	verdicts []core.PolicyVerdict // violations, sorted by service
	unknown  map[string]string    // by service: why its vulnerabilities are unknown
	warnings map[string][]string  // by service: about its routes
	givers   []string             // the services that give an address to another one
}

// requester is the caller of a change with the reason, for policies.
type requester struct {
	principal string
	role      core.AccessRole
	reason    string
	caller    identity.Caller
}

func requesterOf(ctx context.Context, meta core.Meta) requester {
	caller := identity.CallerOf(ctx)
	return requester{principal: cmp.Or(meta.Principal, identity.Principal(ctx)), role: caller.Role, reason: meta.Reason, caller: caller}
}

// newProposal returns the proposal of a command, without services. Automatic scaling that only observes is a plan.
func newProposal(ctx context.Context, meta core.Meta) *proposal {
	return &proposal{
		kind: kindOf(meta), requester: requesterOf(ctx, meta), plans: meta.HasVerb(core.VerbServiceScaleObserve),
	}
}

// proposed is a service after the change, with one of its revisions.
type proposed struct {
	name     string
	action   core.Action // none: no change
	revision int         // 0: not numbered yet
	count    int
	spec     *core.Spec // nil: it runs nothing
	scale    *core.ScaleSpec
	patch    *core.PatchSpec
	served   bool // the revision has had the traffic before

	startWithout []string // as in core.Declared
}

// addSet adds a set with its plan.
func (p *proposal) addSet(set core.Set, plan *core.Plan) {
	p.configs, p.secrets, p.declaredEnvironments = set.Configs, set.Secrets, set.Environments
	p.services = make([]proposed, len(set.Services))
	for i := range set.Services {
		d, sp := &set.Services[i], &plan.Services[i]
		p.services[i] = proposed{name: d.Name, action: sp.Action, count: sp.Count, spec: &d.Spec, scale: d.Scale, patch: d.Patch}
		p.services[i].startWithout = d.StartWithout
		if sp.Action == core.ActionReturn || sp.Action == core.ActionScale {
			p.services[i].revision = sp.To
		}
	}
}

// changes yields the services that change.
func (p *proposal) changes(yield func(*proposed) bool) {
	for i := range p.services {
		if s := &p.services[i]; s.action != core.ActionNone && s.spec != nil && !yield(s) {
			return
		}
	}
}

// rule checks a proposal; r is the state before the change.
type rule func(r state.Reader, p *proposal) error

var rules = []rule{
	checkPlanAfterRestore,
	checkScope,
	checkTotal,
	checkLevel,
	checkSize,
	checkRoutes,
	checkListenerAliases,
	checkSideEffects,
	checkCopies,
	checkEmpty,
	checkTasks,
	checkHealthCommands,
	checkConfigPorts,
	checkSecrets,
	checkVolumes,
	checkDataKept,
	checkSharedSources,
	checkCertificates,
	checkNeighbours,
	checkSticky,
	checkRequests,
	checkTrafficTargets,
}

// admitPlan is the stage admit. It adds the verdicts and warnings of the rules to the plan.
func admitPlan(ctx context.Context, a *attempt) error {
	p := newProposal(ctx, a.Meta)
	p.addSet(a.Set, &a.plan)
	p.plans, p.quiet, p.prunes = a.onlyPlan, a.Quiet, a.Prunes
	p.signatures, p.environments = a.Signatures, a.joined.member
	if err := a.engine.admit(a.r, p); err != nil {
		return err
	}
	p.addVerdicts(&a.plan)
	a.asked = p
	return nil
}

// admit checks every change of services: plan, apply, scale, rollback, and the return to a checkpoint, in the transaction that writes the change.
// A new check is a new rule.
func (e *Engine) admit(r state.Reader, p *proposal) error {
	for _, check := range e.rules {
		if err := check(r, p); err != nil {
			return err
		}
	}
	return e.checkPolicies(r, p)
}

// checkTotal refuses more new revisions and configs than fit into one transaction.
func checkTotal(r state.Reader, p *proposal) error {
	total, services, mounted := 0, 0, map[core.Digest]bool{}
	for s := range p.changes {
		if s.action != core.ActionCreate && s.action != core.ActionUpdate {
			continue
		}
		services++
		total += spec.ServiceBytes(s.spec)
		for _, m := range s.spec.Mounts {
			mounted[m.Digest] = true
		}
	}
	for i := range p.configs {
		if c := &p.configs[i]; mounted[c.Digest] && state.Configs.Seq(r, core.ConfigID(c.Name, c.Digest)) == 0 {
			total += spec.ConfigBytes(c)
		}
	}
	if total <= spec.MaxChangeBytes {
		return nil
	}
	return core.Errorf(core.CodeTooLarge, "the new revisions of %d services and their new configs have %d bytes, and one change can have at most %d",
		services, total, spec.MaxChangeBytes).WithHint(spec.SmallerSet)
}

// checkLevel refuses attributes that older members cannot read.
func checkLevel(r state.Reader, p *proposal) error {
	for s := range p.changes {
		for _, needs := range []struct {
			used  bool
			what  string
			level int
		}{
			{s.spec.Rollout.Strategy == core.StrategyRolling && s.action != core.ActionScale, fmt.Sprintf("the strategy %q", core.StrategyRolling), core.LevelRolling},
			{s.spec.Rollout.Strategy == core.StrategyCanary && s.action != core.ActionScale, fmt.Sprintf("the strategy %q", core.StrategyCanary), core.LevelDelivery},
			{s.spec.Rollout.Analysis != nil && s.action != core.ActionScale, "an analysis block", core.LevelDelivery},
			{s.spec.Rollout.Approval != nil && s.action != core.ActionScale, "an approval block", core.LevelDelivery},
			{s.spec.Rollout.Sticky != 0 && s.action != core.ActionScale, "sticky", core.LevelDelivery},
			{s.spec.Rollout.Strategy == core.StrategyRecreate && s.action != core.ActionScale, fmt.Sprintf("the strategy %q", core.StrategyRecreate), core.LevelApplications},
			{len(s.spec.Volumes) > 0 && s.action != core.ActionScale, "a volume block", core.LevelApplications},
			{usesEngineVolume(s.spec) && s.action != core.ActionScale, "a volume of a container engine", core.LevelDelivery},
			{CopiesLive(s.spec) && s.action != core.ActionScale, "a task before or after snapshots", core.LevelDelivery},
			{savesVolumes(s.spec) && s.action != core.ActionScale, "snapshot = true in a volume", core.LevelDelivery},
			{s.spec.Metrics != nil && s.action != core.ActionScale, "a metrics block", core.LevelScaling},
			{usesNeighbours(s.spec) && s.action != core.ActionScale, "the address of a service, allow_from or depends_on", core.LevelDelivery},
			{s.scale != nil, "a scale block", core.LevelScaling},
			{s.patch != nil, "a patch block, or max_age", core.LevelApplications},
			{len(s.spec.Tasks) > 0 && s.action != core.ActionScale, "a task", core.LevelApplications},
			{hasManagedCertificate(s.spec) && s.action != core.ActionScale, "tls with acme", core.LevelDelivery},
			{len(s.spec.Secrets) > 0 && s.action != core.ActionScale, "a secret", core.LevelApplications},
			{hasCommandsOrHeaders(s.spec) && s.action != core.ActionScale, "a health check with a command or headers", core.LevelPrograms},
			{hasConfigValues(s.spec) && s.action != core.ActionScale, "a port, a secret or instance.id in a config", core.LevelPrograms},
			{hasWeightZero(s.spec) && s.action != core.ActionScale, "a step with the weight 0", core.LevelPrograms},
			{hasConfigMode(s.spec) && s.action != core.ActionScale, "the mode of a config", core.LevelPrograms},
			{hasDottedVariable(s.spec) && s.action != core.ActionScale, "a variable with . or - in its name", core.LevelPrograms},
		} {
			if !needs.used {
				continue
			}
			err := state.CheckLevel(r, fmt.Sprintf("service %q: %s", s.name, needs.what), needs.level)
			if e, ok := core.AsError(err); ok {
				return e.WithObject(core.KindService, s.name)
			}
		}
	}
	return nil
}

// endpointBytes is the estimated size of an endpoint in a route, without its instance's id.
const endpointBytes = 64

// checkSize refuses more instances than a route can have endpoints. A route is one object, and has the endpoints of two revisions during a
// rollout.
func checkSize(_ state.Reader, p *proposal) error {
	if p.kind == kindRollback {
		return nil // the count does not change, and an estimate must not prevent a rollback
	}
	for s := range p.changes {
		if len(s.spec.Routes) == 0 {
			continue
		}
		each := 2 * (len(s.name) + 9 + endpointBytes)
		most := min(core.MaxValueBytes, planning.MaxBytes/len(s.spec.Routes)) / each
		if s.count > most {
			return core.Errorf(core.CodeTooLarge, "service %q with %d instances: its routes cannot list more than %d", s.name, s.count, most).
				WithObject(core.KindService, s.name).WithHint("use larger instances, or several services")
		}
	}
	return nil
}
