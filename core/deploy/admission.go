package deploy

import (
	"fmt"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// verb is the kind of a change of services.
type verb string

const (
	verbPlan     verb = "plan"
	verbApply    verb = "apply"
	verbScale    verb = "scale"
	verbRollback verb = "rollback"
	verbReturn   verb = "return" // to a checkpoint
	verbAuto     verb = "autoscale"
	verbPatch    verb = "patch" // policies see an apply: the same declaration with a newer artifact
)

// proposal is a change of services that is not written yet.
type proposal struct {
	by              verb
	requester       requester
	plans           bool // a plan: policies return verdicts and refuse nothing
	services        []proposed
	configs         []core.Config   // of the services
	foundSignatures foundSignatures // newer than those in the store
	secrets         []core.DeclaredSecret
	environments    map[string]string // by service; nil: no service starts for the first time
	// verdicts are the violations that checkPolicies has found, sorted by service.
	verdicts []core.PolicyVerdict
	// unknown has, by service, why it is not known whether it has vulnerabilities.
	unknown map[string]string

	declaredEnvironments []core.DeclaredEnvironment
	// warnings has, by service, what checkRoutes has found. givers are the services that give an address to another one.
	warnings map[string][]string
	givers   []string
	prunes   []string // of the plan of a commit: the services that it deletes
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

// proposalOf makes the proposal of a declared set and its plan.
func proposalOf(by verb, requester requester, set core.Set, plan *core.Plan) *proposal {
	p := &proposal{by: by, requester: requester, configs: set.Configs, secrets: set.Secrets, services: make([]proposed, len(set.Services))}
	p.declaredEnvironments = set.Environments
	for i := range set.Services {
		d, sp := &set.Services[i], &plan.Services[i]
		p.services[i] = proposed{name: d.Name, action: sp.Action, count: sp.Count, spec: &d.Spec, scale: d.Scale, patch: d.Patch}
		p.services[i].startWithout = d.StartWithout
		if sp.Action == core.ActionReturn || sp.Action == core.ActionScale {
			p.services[i].revision = sp.To
		}
	}
	return p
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

// admit checks every change of services: plan, apply, scale, rollback, and the return to a checkpoint, in the transaction that writes the change.
// A new check is a new rule.
func (o *Operations) admit(r state.Reader, p *proposal) error {
	for _, check := range o.rules {
		if err := check(r, p); err != nil {
			return err
		}
	}
	return o.checkPolicies(r, p)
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
			{copiesLive(s.spec) && s.action != core.ActionScale, "a task before or after snapshots", core.LevelDelivery},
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
	if p.by == verbRollback {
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
