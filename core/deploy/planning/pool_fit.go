package planning

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Fit returns how many machines a pool should have, and why. That is its count, one more or one fewer: what another
// machine changes is known only when it runs.
func Fit(r state.Reader, pool *core.Service) (wants int, why string) {
	machines := slices.DeleteFunc(machinesOf(r, pool.Name), func(m machine) bool {
		return m.instance.Desired != core.DesiredRun
	})
	if len(machines) == 0 || len(machines) < pool.Count || hasStartingMachine(r, pool.Name) {
		return pool.Count, "a machine is missing or starting"
	}

	// Its room is closed only until it answers again, or is replaced.
	for _, m := range machines {
		if status, _ := state.NodeStatuses.Get(r, m.Name); status.State == core.NodeUnreachable {
			return pool.Count, "a machine does not answer"
		}
	}

	needsAll := "the instances need all machines"
	for name, svc := range state.ServicesIn(r, pool.Name) {
		request, lacks := lackOf(r, &svc, pool.Name)
		switch {
		case !lacks:
		case !fitsEmptyMachine(r, request, pool, machines):
			// It must not keep the pool large, either.
			needsAll = fmt.Sprintf("an instance of %s fits on no machine, and the others need all machines", name)
		case hasRoom(r, request):
			return pool.Count, fmt.Sprintf("the instances of %s are being placed", name)
		default:
			return pool.Count + 1, fmt.Sprintf("%s lacks room for %s", name, english.Count(request.Count, "instance"))
		}
	}

	switch {
	case len(machines) == 1:
		return pool.Count, needsAll
	case len(machinesOf(r, pool.Name)) > len(machines):
		return pool.Count, "a machine is draining"
	case !canMoveAll(r, &machines[0]):
		return pool.Count, needsAll
	}
	return pool.Count - 1, "the instances of the emptiest machine fit on the others"
}

func hasStartingMachine(r state.Reader, pool string) bool {
	for id, inst := range state.Instances.By(r, state.ByService, pool) {
		status, _ := state.InstanceStatuses.Get(r, id)
		if inst.Run == "" && inst.Desired == core.DesiredRun && !status.Verified {
			return true
		}
	}
	return false
}

// lackOf returns the request for the instances of a service that have no room, and would run in a pool.
func lackOf(r state.Reader, svc *core.Service, pool string) (_ place.Request, lacks bool) {
	number, missing := cmp.Or(svc.Active, svc.Revision), 0
	if svc.Unmet != nil {
		missing = svc.Unmet.Instances
	}
	if svc.Unplaced != nil {
		missing += svc.Unplaced.Instances
		if state.CurrentRollout(r, svc.Name) != "" {
			number = svc.Revision
		}
	}

	revision, _ := state.Revisions.Get(r, core.RevisionID(svc.Name, number))
	lacks = missing > 0 && revision.Spec.RunsIn(pool) && !revision.Spec.EveryNode
	return requestAnywhere(svc.Name, number, missing, &revision.Spec), lacks
}

// hasRoom reports whether a request has room now. Its service learns that only in its next step.
func hasRoom(r state.Reader, request place.Request) bool {
	places, _ := ServingLedger(r).Place(request, ComputeTargets(r))
	return len(places) == request.Count
}

// fitsEmptyMachine reports whether one instance of a request fits on a new machine, beside those that run on every
// node. The new machine will be like one of the pool's serving revision.
func fitsEmptyMachine(r state.Reader, request place.Request, pool *core.Service, machines []machine) bool {
	isServing := func(m machine) bool { return m.instance.Revision == pool.Active }
	model := &machines[max(0, slices.IndexFunc(machines, isServing))]
	const unborn = "?" // no node has this name, so a constraint for certain nodes fails

	var targets []place.Target
	for _, t := range ComputeTargets(r) {
		if t.Node == model.Name {
			t.Node, t.Closed = unborn, ""
			t.Labels = maps.Clone(t.Labels)
			t.Labels[core.LabelHost] = unborn
			targets = append(targets, t)
		}
	}

	ledger := place.NewLedger()
	for _, guest := range model.guests {
		if runsOnEveryNode(r, &guest) {
			claim := Claim(r, &guest)
			claim.Key.Node = unborn
			ledger.Set(guest.ID, claim)
		}
	}
	request.Count = 1
	places, _ := ledger.Place(request, targets)
	return len(places) > 0
}

func runsOnEveryNode(r state.Reader, inst *core.Instance) bool {
	revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
	return revision.Spec.EveryNode
}

// canMoveAll reports whether the instances of a machine have room on other nodes. Their services replace them in any
// order, so that must hold with the large ones first, and with the small ones.
func canMoveAll(r state.Reader, m *machine) bool {
	var movers []core.Instance
	for _, guest := range m.guests {
		switch {
		case guest.Run != "":
			return false // a task cannot move
		case guest.Desired == core.DesiredRun && !runsOnEveryNode(r, &guest):
			movers = append(movers, guest)
		}
	}
	slices.SortStableFunc(movers, func(a, b core.Instance) int {
		x, y := Claim(r, &a).Resources, Claim(r, &b).Resources
		return cmp.Or(cmp.Compare(x.Memory, y.Memory), cmp.Compare(x.CPU, y.CPU))
	})

	smallFirst := placeInOrder(r, movers, m.Name)
	slices.Reverse(movers)
	return smallFirst && placeInOrder(r, movers, m.Name)
}

func placeInOrder(r state.Reader, instances []core.Instance, without string) bool {
	ledger := ledgerWithout(r, nil)
	others := slices.DeleteFunc(slices.Clone(ComputeTargets(r)), func(t place.Target) bool { return t.Node == without })
	for _, inst := range instances {
		revision, _ := state.Revisions.Get(r, core.RevisionID(inst.Service, inst.Revision))
		places, _ := ledger.Place(requestAnywhere(inst.Service, inst.Revision, 1, &revision.Spec), others)
		if len(places) == 0 {
			return false
		}
		claim := Claim(r, &inst)
		claim.Key = places[0]
		ledger.Set(inst.ID, claim)
	}
	return true
}
