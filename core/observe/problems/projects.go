package problems

import (
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// loopbackRisks names a port of a healthy instance that nothing can reach.
func loopbackRisks(v *state.View, svc *core.Service) []core.Risk {
	for _, status := range healthyInstances(v, svc) {
		if status.ClosedPort != "" {
			r := serviceRisk(svc.Name, core.ProblemRequestsFail, core.SeverityWarning,
				core.Hintf("if it is not still starting, correct or remove the port"),
				"service %s does not listen at port %s", svc.Name, status.ClosedPort)
			r.Subject = "port " + status.ClosedPort
			return []core.Risk{r}
		}
		if status.LoopbackPort == "" {
			continue
		}

		r := serviceRisk(svc.Name, core.ProblemRequestsFail, core.SeverityWarning,
			core.Hintf("let the program listen on 0.0.0.0, or remove the port"),
			"service %s listens at port %s only on its own loopback interface, which no request reaches",
			svc.Name, status.LoopbackPort)
		r.Subject = "port " + status.LoopbackPort
		return []core.Risk{r}
	}
	return nil
}

// siblingRisks names the services without ports that some instances of a project cannot call, because they run only on
// other nodes.
func siblingRisks(v *state.View, svc *core.Service) []core.Risk {
	spec := activeSpec(v, svc)
	if spec.Project == "" {
		return nil
	}

	// An import gives names to all siblings, also to workers that nothing calls.
	severity, callees := core.SeverityNotice, map[string]bool{}
	for name, service := range spec.Names {
		if callee, _ := state.Services.Get(v, service); isElsewhere(v, svc, &callee) {
			callees[service] = true
			if mentions(spec, name) {
				severity = core.SeverityWarning
			}
		}
	}
	if len(callees) == 0 {
		return nil
	}

	return []core.Risk{serviceRisk(svc.Name, core.ProblemCalleeElsewhere, severity,
		core.Hintf("declare the ports that it calls, or keep the project on one node with a constraint"),
		"service %s cannot call %s from all its nodes: only declared ports can be called on other nodes",
		svc.Name, english.And(slices.Sorted(maps.Keys(callees))))}
}

// isElsewhere reports whether a callee has no port for names, and serves, but not on all nodes of a caller.
func isElsewhere(v *state.View, caller, callee *core.Service) bool {
	if slices.ContainsFunc(activeSpec(v, callee).Ports, func(p core.Port) bool { return p.CalledNumber() != 0 }) {
		return false
	}

	nodes := map[string]bool{}
	for _, status := range healthyInstances(v, callee) {
		nodes[status.Node] = true
	}
	return len(nodes) > 0 &&
		slices.ContainsFunc(healthyInstances(v, caller), func(s core.InstanceStatus) bool { return !nodes[s.Node] })
}

// mentions reports whether a host name is in the variables or the command of a spec.
func mentions(spec *core.Spec, name string) bool {
	texts := slices.AppendSeq([]string{string(spec.Compute.Config)}, maps.Values(spec.Env))
	isSeparator := func(r rune) bool { return strings.ContainsRune(` "'/:@,;=`, r) }
	return slices.Contains(strings.FieldsFunc(strings.Join(texts, " "), isSeparator), name)
}

// healthyInstances returns the statuses of the healthy instances of the active revision.
func healthyInstances(v *state.View, svc *core.Service) (statuses []core.InstanceStatus) {
	for id, inst := range state.Instances.By(v, state.ByService, svc.Name) {
		status, _ := state.InstanceStatuses.Get(v, id)
		if status.Healthy && !status.Completed && inst.Revision == svc.Active {
			statuses = append(statuses, status)
		}
	}
	return statuses
}
