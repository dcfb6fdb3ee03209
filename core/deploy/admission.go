package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// proposal is a change of services as the rules of admission see it. It does not say whether the change is only
// planned, so a plan is refused like its change.
type proposal struct {
	kind      changeKind
	requester requester
	quiet     bool // as in Change
	inScope   bool // as in Change
	services  []proposed
	deletes   []string // the services that it deletes
	ends      []string // the services whose rollout in progress it ends, if they have one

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
	return requester{
		principal: cmp.Or(meta.Principal, identity.Principal(ctx)), role: caller.Role, reason: meta.Reason, caller: caller,
	}
}

// maxRolloutReason is how many characters of the caller's reason a rollout keeps. The audit log has all.
const maxRolloutReason = 100

// describe returns the reason of a rollout. In this form, the API hides author and reason from callers who may not
// read the audit log, wherever the text is repeated.
func (r *requester) describe(action string) string {
	text := action + " requested by " + r.principal
	if first, _, _ := strings.Cut(strings.TrimSpace(r.reason), "\n"); first != "" {
		text += ": " + spec.Line(strings.TrimSpace(first), maxRolloutReason)
	}
	return text
}

// newProposal returns the proposal of a command, without services.
func newProposal(ctx context.Context, meta core.Meta) *proposal {
	return &proposal{kind: kindOf(meta), requester: requesterOf(ctx, meta)}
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
	image    *core.Image // nil: unknown
	served   bool        // the revision has had the traffic before

	startWithout []string          // as in core.Declared
	adopt        map[string]string // as in core.Declared
}

// addSet adds a set with its plan.
func (p *proposal) addSet(set core.Set, plan *core.Plan) {
	p.configs, p.secrets, p.declaredEnvironments = set.Configs, set.Secrets, set.Environments
	p.services = make([]proposed, len(set.Services))
	for i := range set.Services {
		d, sp := &set.Services[i], &plan.Services[i]
		p.services[i] = proposed{
			name: d.Name, action: sp.Action, count: sp.Count, spec: &d.Spec, scale: d.Scale, patch: d.Patch, image: sp.Image,
		}
		p.services[i].startWithout, p.services[i].adopt = d.StartWithout, d.Adopt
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

// rules are the rules of admission. The first one that refuses a change gives the answer. Policies come after them.
var rules = []rule{
	checkScope,           // each service is in the caller's token
	checkTotal,           // the change fits into a transaction
	checkLevel,           // all members can read it
	checkSize,            // a route can list the instances
	checkRoutes,          // no route conflicts with another, or takes its requests without the right
	checkListenerAliases, // a deployer opens no other team's listener under another spelling
	checkSideEffects,     // it joins or ends no rollout of a service outside the token
	checkCopies,          // a copy of an environment gets no foreign secrets, and its tasks stay inside
	checkEmpty,           // a service that scales to 0 can wake again
	checkTasks,           // the compute driver can run tasks,
	checkCommands,        // run commands in instances,
	checkHostNames,       // resolve names,
	checkConfigPorts,     // write ports into configs,
	checkSecrets,         // give secrets (and the service may have them),
	checkVolumes,         // and mount volumes
	checkDataKept,        // no service starts without its data
	checkSharedSources,   // no two volumes overlap, unless they are shared
	checkSharedVolumes,   // the owner of a volume shares it, and its users fit on one node
	checkFailover,        // an automatic failover has enough voters
	warnOfPromises,       // the plan names what the compute driver cannot keep
	checkCertificates,    // the traffic driver can use certificates from ACME
	checkNeighbours,      // called services exist and allow the calls; dependencies have no circle
	checkProjects,        // it may join its project; the plan names open ports
	checkNotCalled,       // no service loses one that it calls
	checkSticky,          // the traffic driver can keep clients at a revision
	checkFilters,         // and has the settings of the routes
	checkRequests,        // a canary gets requests
	checkTargets,         // the targets can split and count requests, and measure instances
	warnOfEffects,        // the plan says what happens to data and to access
}

// isPruned reports whether the change deletes a service, or whether its source will.
func (p *proposal) isPruned(r state.Reader, service string) bool {
	return slices.Contains(p.prunes, service) || state.AwaitsPrune(r, service)
}

// admitPlan is the stage admit. It adds the verdicts and warnings of the rules to the plan.
func admitPlan(ctx context.Context, a *attempt) error {
	p := newProposal(ctx, a.Meta)
	p.addSet(a.Set, &a.plan)
	p.quiet, p.inScope, p.prunes = a.Quiet, a.inScope, a.Prunes
	p.signatures, p.environments = a.Signatures, a.joined.member
	err := a.engine.admit(a.r, p)
	if err != nil && (!a.onlyPlan || !IsRefusal(err)) { // a plan has the verdicts of policies instead
		return err
	}
	p.addVerdicts(&a.plan)
	a.asked = p
	return nil
}

// admit checks a change of services, in the transaction that writes it. Scaling, rollbacks, aborts and deletes, which
// need no Change, call it too.
func (e *Engine) admit(r state.Reader, p *proposal) error {
	for _, check := range e.rules {
		if err := check(r, p); err != nil {
			return err
		}
	}
	return e.checkPolicies(r, p)
}

// warn adds a warning about a service to the plan, once.
func (p *proposal) warn(service, format string, args ...any) {
	if p.warnings == nil {
		p.warnings = map[string][]string{}
	}
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.warnings[service], text) {
		p.warnings[service] = append(p.warnings[service], text)
	}
}

// addWarnings adds the warnings of admission to a plan. Those about a service that only its environment changes go to
// the environment.
func (p *proposal) addWarnings(plan *core.Plan) {
	left := maps.Clone(p.warnings)
	for i := range plan.Services {
		sp := &plan.Services[i]
		sp.Warnings = append(sp.Warnings, left[sp.Service]...)
		delete(left, sp.Service)
	}
	for i := range plan.Environments {
		e := &plan.Environments[i]
		for _, service := range e.Stays {
			e.Warnings = append(e.Warnings, left[service]...)
		}
	}
}
