package admission

import (
	"fmt"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/state"
)

// checkNeighbours refuses calls that the called service does not allow or cannot answer, and services that wait for
// each other. A rollback only goes back to what was allowed before.
func checkNeighbours(r state.Reader, p *Proposal) error {
	if p.Kind == KindRollback {
		return nil
	}
	for s := range p.changes {
		if s.Action == core.ActionScale {
			continue
		}
		for _, call := range s.Spec.Calls {
			if err := checkCall(r, p, s.Name, call.Service); err != nil {
				return err
			}
		}
		for _, caller := range planning.Callers(r, s.Name) {
			if spec := p.desiredSpec(r, caller); spec != nil &&
				slices.ContainsFunc(spec.Calls, func(c core.Call) bool { return c.Service == s.Name }) {
				if err := checkCall(r, p, caller, s.Name); err != nil {
					return err
				}
			}
		}
		if err := checkDependencies(r, p, s); err != nil {
			return err
		}
	}
	return nil
}

func checkCall(r state.Reader, p *Proposal, caller, service string) error {
	refused := func(hint, format string, args ...any) error {
		return core.Errorf(core.CodeInvalid, "service %q uses the address of service %q, %s",
			caller, service, fmt.Sprintf(format, args...)).
			WithObject(core.KindService, caller).WithHint("%s", hint)
	}
	own, spec := p.desiredSpec(r, caller), p.desiredSpec(r, service)
	switch {
	case spec == nil:
		return refused("apply that service before, or together with this one", "which does not exist")
	case spec.AllowFrom != nil && caller != service && !slices.Contains(spec.AllowFrom, caller):
		return refused(fmt.Sprintf("add %q to allow_from of service %q", caller, service), "which allows calls only from %s",
			orNone(spec.AllowFrom))
	case own.NeedsLinkPort(service) && spec.LinkPort() == "":
		return refused(fmt.Sprintf("declare one port in service %q, or call one of its ports http, or use "+
			"service.%[1]s.host with service.%[1]s.ports.NAME", service),
			"and it is not clear which of its %d ports that means", len(spec.Ports))
	case own.Project != "" && spec.Project != "": // a name needs no declared port; see checkProjects
	case own.HasNameFor(service) && !slices.ContainsFunc(spec.Ports, hasCalledNumber):
		return refused(fmt.Sprintf(`declare the number that callers use in service %q, as in port "sql" { called_at = 5432 }`,
			service), "which has no port with a number for calls by name")
	}
	for _, port := range own.CalledPorts(service) {
		if !slices.ContainsFunc(spec.Ports, func(p core.Port) bool { return p.Name == port }) {
			return refused(fmt.Sprintf("declare port %q {} in service %q, or use one that it has", port, service),
				"which has no port %q", port)
		}
	}
	return nil
}

func hasCalledNumber(p core.Port) bool { return p.CalledNumber() != 0 }

func hasCalledAt(p core.Port) bool { return p.CalledAt != 0 }

func orNone(services []string) string {
	if len(services) == 0 {
		return "no service"
	}
	return strings.Join(services, ", ")
}

// checkDependencies refuses a service that depends on one that does not exist, or on itself through others.
func checkDependencies(r state.Reader, p *Proposal, s *Proposed) error {
	for _, name := range s.Spec.DependsOn {
		if p.desiredSpec(r, name) == nil {
			return core.Errorf(core.CodeInvalid, "service %q depends on service %q, which does not exist", s.Name, name).
				WithObject(core.KindService, s.Name).WithHint("apply that service before, or together with this one")
		}
	}
	if circle := findCircle(r, p, []string{s.Name}); circle != nil {
		return core.Errorf(core.CodeInvalid, "services wait for each other: %s", strings.Join(circle, " depends on ")).
			WithObject(core.KindService, s.Name).
			WithHint("remove one of them from depends_on; services that only call each other need no order")
	}
	return checkDetour(r, p, s)
}

// checkDetour refuses the first start of a service in an environment if it waits for an outside service that waits for
// the same environment. The environment serves only when all its services run.
func checkDetour(r state.Reader, p *Proposal, s *Proposed) error {
	environment := p.Environments[s.Name]
	if environment == "" || hasServed(r, s.Name) {
		return nil
	}
	seen := map[string]bool{}
	for queue := slices.Clone(s.Spec.DependsOn); len(queue) > 0; queue = queue[1:] {
		outside := queue[0]
		spec := p.desiredSpec(r, outside)
		if seen[outside] || spec == nil || p.Environments[outside] == environment || hasServed(r, outside) {
			continue
		}
		seen[outside] = true
		for _, next := range spec.DependsOn {
			if p.Environments[next] == environment && !hasServed(r, next) {
				return core.Errorf(core.CodeInvalid,
					"service %q of environment %q waits for service %q, which waits for service %q of the same environment",
					s.Name, environment, outside, next).WithObject(core.KindService, s.Name).
					WithHint("add %q to the environment, or remove one of them from depends_on", outside)
			}
		}
		queue = append(queue, spec.DependsOn...)
	}
	return nil
}

func hasServed(r state.Reader, service string) bool {
	svc, _ := state.Services.Get(r, service)
	return svc.Active != 0
}

// findCircle returns a chain of dependencies that begins with path and leads back to its first service; nil: there is
// none.
func findCircle(r state.Reader, p *Proposal, path []string) []string {
	seen := map[string]bool{}
	var find func(path []string) []string
	find = func(path []string) []string {
		spec := p.desiredSpec(r, path[len(path)-1])
		if spec == nil {
			return nil
		}
		for _, next := range spec.DependsOn {
			if next == path[0] {
				return append(path, next)
			}
			if seen[next] {
				continue
			}
			seen[next] = true
			if circle := find(append(slices.Clip(path), next)); circle != nil {
				return circle
			}
		}
		return nil
	}
	return find(path)
}

// desiredSpec returns the spec that a service will have after the change; nil: there is no such service.
func (p *Proposal) desiredSpec(r state.Reader, service string) *core.Spec {
	if i := slices.IndexFunc(p.Services, func(s Proposed) bool { return s.Name == service }); i >= 0 &&
		p.Services[i].Spec != nil {
		return p.Services[i].Spec
	}
	svc, ok := state.Services.Get(r, service)
	if !ok || svc.Deleting {
		return nil
	}
	rev, ok := state.Revisions.Get(r, core.RevisionID(service, svc.Revision))
	if !ok {
		return nil
	}
	return &rev.Spec
}

// checkNotCalled refuses to delete services that others call. Two services that call each other can be deleted one
// after the other.
func checkNotCalled(r state.Reader, p *Proposal) error {
	for _, service := range p.Deletes {
		calls := func(s *core.Spec) bool {
			return slices.ContainsFunc(s.Calls, func(c core.Call) bool { return c.Service == service })
		}
		for _, caller := range planning.Callers(r, service) {
			isMutual := len(p.Deletes) == 1 && planning.Calls(r, service, caller)
			if slices.Contains(p.Deletes, caller) || isDeleting(r, caller) || isMutual {
				continue
			}
			refusal := core.Errorf(core.CodeConflict, "service %q uses the address of service %q", caller, service).
				WithObject(core.KindService, service).WithHint("%s", hintAtDeletion(r, p.Deletes, caller, "address"))
			return ExplainOldUse(r, refusal, caller, calls)
		}
	}
	return nil
}

// isCalled reports whether other services call a service, also after the change.
func isCalled(r state.Reader, p *Proposal, service string) bool {
	return len(planning.Callers(r, service)) > 0 || slices.ContainsFunc(p.Services, func(s Proposed) bool {
		return s.Spec != nil && slices.ContainsFunc(s.Spec.Calls, func(c core.Call) bool { return c.Service == service })
	})
}

// checkRequests refuses to update a service with a canary, or with an analysis of requests, if it gets no requests. A
// first revision needs none, so its callers can be applied later.
func checkRequests(r state.Reader, p *Proposal) error {
	for s := range p.changes {
		declared := &s.Spec.Rollout
		needs := len(declared.Canary) > 0 || declared.Analysis != nil && len(declared.Analysis.Queries) == 0
		if needs && p.Kind == KindApply && s.Action == core.ActionUpdate && len(s.Spec.Routes) == 0 &&
			!isCalled(r, p, s.Name) {
			return core.Errorf(core.CodeInvalid,
				"the rollout of service %q needs requests, but the service has no route, and no other service calls it", s.Name).
				WithObject(core.KindService, s.Name).WithHint("add a route, or remove the strategy %q and the analysis",
				core.StrategyCanary)
		}
	}
	return nil
}

// hintAtDeletion says how to delete services on which another one depends. The hint names all that must go with them.
func hintAtDeletion(r state.Reader, deletes []string, other, what string) string {
	all := slices.Clone(deletes)
	for i := 0; i < len(all); i++ { // the list grows
		for _, user := range slices.Concat(planning.Callers(r, all[i]), state.Borrowers(r, all[i], state.AnyVolume)) {
			if !slices.Contains(all, user) && !isDeleting(r, user) {
				all = append(all, user)
			}
		}
	}
	return fmt.Sprintf("apply service %q without that %s, or delete them together: `instar service delete %s`",
		other, what, strings.Join(all, " "))
}
