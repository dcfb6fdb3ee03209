// Package admission has the rules that every change of services must pass, and then the policies (admission.go). It
// also says what an admitted change does to data and to access. The engine calls it in the transaction of the change.
package admission

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/spec"
	"github.com/instarhq/instar/core/state"
)

// Proposal is a change of services as the rules of admission see it. It does not say whether the change is only
// planned, so a plan is refused like its change.
type Proposal struct {
	Kind      Kind
	Requester Requester
	Quiet     bool // a refusal by policies is not stored
	InScope   bool // the command has checked the caller's right to the services
	Services  []Proposed
	Deletes   []string // the services that it deletes
	Ends      []string // the services whose rollout in progress it ends, if they have one

	configs              []core.Config // of the services
	Signatures           Signatures    // newer than those in the store
	secrets              []core.DeclaredSecret
	declaredEnvironments []core.DeclaredEnvironment
	Environments         map[string]string // by service; nil: no service starts for the first time
	Prunes               []string          // the services that the same transaction will delete

	// What the rules find:
	Verdicts []core.PolicyVerdict // violations, sorted by service
	unknown  map[string]string    // by service: why its vulnerabilities are unknown
	warnings map[string][]string  // by service: about its routes
	givers   []string             // the services that give an address to another one
}

// Requester is the caller of a change with the reason, for policies.
type Requester struct {
	principal string
	role      core.AccessRole
	Reason    string
	caller    identity.Caller
}

// RequesterOf returns the requester of a command.
func RequesterOf(ctx context.Context, meta core.Meta) Requester {
	caller := identity.CallerOf(ctx)
	return Requester{
		principal: cmp.Or(meta.Principal, identity.Principal(ctx)), role: caller.Role, Reason: meta.Reason, caller: caller,
	}
}

// maxRolloutReason is how many characters of the caller's reason a rollout keeps. The audit log has all.
const maxRolloutReason = 100

// Request returns what a rollout stores of the requester.
func (r *Requester) Request(action core.RolloutAction) core.RolloutRequest {
	first, _, _ := strings.Cut(strings.TrimSpace(r.Reason), "\n")
	return core.RolloutRequest{
		Action: action, By: r.principal, Reason: spec.Line(strings.TrimSpace(first), maxRolloutReason),
	}
}

// NewProposal returns the proposal of a command, without services.
func NewProposal(ctx context.Context, meta core.Meta) *Proposal {
	return &Proposal{Kind: KindOf(meta), Requester: RequesterOf(ctx, meta)}
}

// Proposed is a service after the change, with one of its revisions.
type Proposed struct {
	Name     string
	Action   core.Action // none: no change
	Revision int         // 0: not numbered yet
	Count    int
	Spec     *core.Spec // nil: it runs nothing
	scale    *core.ScaleSpec
	patch    *core.PatchSpec
	image    *core.Image // nil: unknown
	Served   bool        // the revision has had the traffic before

	startWithout []string          // as in core.Declared
	adopt        map[string]string // as in core.Declared
}

// AddSet adds a set with its plan.
func (p *Proposal) AddSet(set core.Set, plan *core.Plan) {
	p.configs, p.secrets, p.declaredEnvironments = set.Configs, set.Secrets, set.Environments
	p.Services = make([]Proposed, len(set.Services))
	for i := range set.Services {
		d, sp := &set.Services[i], &plan.Services[i]
		p.Services[i] = Proposed{
			Name: d.Name, Action: sp.Action, Count: sp.Count, Spec: &d.Spec, scale: d.Scale, patch: d.Patch, image: sp.Image,
		}
		p.Services[i].startWithout, p.Services[i].adopt = d.StartWithout, d.Adopt
		if sp.Action == core.ActionReturn || sp.Action == core.ActionScale {
			p.Services[i].Revision = sp.To
		}
	}
}

// changes yields the services that change.
func (p *Proposal) changes(yield func(*Proposed) bool) {
	for i := range p.Services {
		if s := &p.Services[i]; s.Action != core.ActionNone && s.Spec != nil && !yield(s) {
			return
		}
	}
}

// rule checks a proposal; r is the state before the change.
type rule func(r state.Reader, p *Proposal) error

// rules are the rules of admission. The first one that refuses a change gives the answer. Policies come after them.
var rules = []rule{
	checkScope,           // each service is in the caller's token
	CheckTotal,           // the change fits into a transaction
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
	checkPools,           // a pool can join, holds no data, and stays while services ask for it
	checkNotCalled,       // no service loses one that it calls
	checkSticky,          // the traffic driver can keep clients at a revision
	checkFilters,         // and has the settings of the routes
	checkRequests,        // a canary gets requests
	checkTargets,         // the targets can split and count requests, and measure instances
	warnOfEffects,        // the plan says what happens to data and to access
}

// isPruned reports whether the change deletes a service, or whether its source will.
func (p *Proposal) isPruned(r state.Reader, service string) bool {
	return slices.Contains(p.Prunes, service) || state.AwaitsPrune(r, service)
}

// Gate admits changes. It is safe for concurrent use.
type Gate struct {
	state     *state.State
	dataDir   string // routes must not use files in it
	now       func() time.Time
	evaluator compliance.Evaluator
}

// NewGate makes a Gate.
func NewGate(st *state.State, dataDir string, now func() time.Time) *Gate {
	return &Gate{state: st, dataDir: dataDir, now: now}
}

// Admit checks a change of services, in the transaction that writes it. Scaling, rollbacks, aborts and deletes, which
// need no Change, call it too.
func (g *Gate) Admit(r state.Reader, p *Proposal) error {
	for _, check := range rules {
		if err := check(r, p); err != nil {
			return err
		}
	}
	return g.checkPolicies(r, p)
}

// warn adds a warning about a service to the plan, once.
func (p *Proposal) warn(service, format string, args ...any) {
	if p.warnings == nil {
		p.warnings = map[string][]string{}
	}
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.warnings[service], text) {
		p.warnings[service] = append(p.warnings[service], text)
	}
}

// addWarnings adds the warnings of admission to a plan. Those about a service that only its environment changes go to
// the environment.
func (p *Proposal) addWarnings(plan *core.Plan) {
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

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
