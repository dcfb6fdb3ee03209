package targets

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/setting"
)

// Risks returns the problems of shared and of removed targets, for the status and for the check of the cluster.
func Risks(r state.Reader) (out []core.Risk) {
	for _, v := range unconfigured(r) {
		kind, rest, _ := strings.Cut(v.ID, "/")
		driver, name, _ := strings.Cut(rest, "/")
		out = append(out, core.Risk{
			Code: core.ProblemDriver, Severity: core.SeverityWarning, Subject: v.ID, Node: v.Node,
			Message: "target " + v.ID + " on " + v.Node + " has instances that may still run, but " + v.Uncontrolled,
		}.WithHint("%s, with its former attributes. If it is gone for good: %s",
			setting.NewTarget(kind, driver, name), GiveUpCommand(v.ID, v.Node)))
	}

	for _, v := range Shared(r) {
		lease, _ := state.Leases.Get(r, v.ID)
		why := WhyUnreached(r, &lease)
		if v.Paused && !v.GivenUp {
			out = append(out, core.Risk{
				Code: core.ProblemRecovery, Severity: core.SeverityWarning, Subject: v.ID,
				Message: "target " + v.ID + " is paused since a restore: this cluster changes nothing there",
			}.WithHint("unless this cluster is a trial, make sure that the original is gone, then: %s", ResumeCommand))
		}
		isUnreached := why != "" && why != UnheldReason
		if isUnreached && !v.GivenUp && len(v.Services) > 0 {
			out = append(out, core.Risk{
				Code: core.ProblemDriver, Severity: core.SeverityWarning, Subject: v.ID,
				Message: "target " + v.ID + " cannot be controlled, and may still be serving: " + why,
			}.WithHint("repair it. If it is gone for good: %s", GiveUpCommand(v.ID, "")))
		}

		for _, node := range slices.Sorted(maps.Keys(v.Others)) {
			out = append(out, core.Risk{
				Code: core.ProblemDriver, Severity: core.SeverityWarning, Subject: v.ID + "/" + node,
				Message: fmt.Sprintf("%s cannot manage target %s: it reaches %s, but the cluster uses %s",
					node, v.ID, v.Others[node], v.Backend),
			}.WithHint("give all nodes the same backend, or remove the block on %s. If that node is right: %s",
				node, core.Command("target accept", v.ID, "-node", node)))
		}
	}
	for name := range state.Services.All(r) {
		out = append(out, derivedBackendRisks.Of(r, name)...)
	}
	return out
}

var derivedBackendRisks = state.DerivePerService(readBackendRisks)

// readBackendRisks returns what the backends of a service's running instances cannot do for them.
func readBackendRisks(r state.Reader, svc *core.Service) (out []core.Risk) {
	var obstacle, uncompared string
	for id, inst := range state.Instances.By(r, state.ByService, svc.Name) {
		status, _ := state.InstanceStatuses.Get(r, id)
		isCurrent := inst.Revision == svc.Active && inst.Desired == core.DesiredRun
		if isCurrent && !status.Phase.Over() {
			obstacle, uncompared = cmp.Or(obstacle, status.Obstacle), cmp.Or(uncompared, status.Uncompared)
		}
	}

	if obstacle != "" {
		out = append(out, core.Risk{
			Code: core.ProblemIrreplaceable, Severity: core.SeverityWarning, Service: svc.Name,
			Message: "service " + svc.Name + " could not replace an instance: " + obstacle,
			Hint:    "remove the cause at the backend, or apply a revision that can start",
		})
	}
	if uncompared != "" {
		out = append(out, core.Risk{
			Code: core.ProblemUnobserved, Severity: core.SeverityNotice, Service: svc.Name, Subject: "drift",
			Message: "it is unknown whether service " + svc.Name + " has drifted: " + uncompared,
		})
	}
	return out
}
