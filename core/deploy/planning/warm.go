package planning

import (
	"maps"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/place"
	"github.com/instarhq/instar/core/state"
)

// A warm revision only makes a rollback faster. So it gives up its room to any revision that serves, also to that of
// another service. During a bake the old revision is not warm yet: an automatic rollback needs it.

// idleRevision returns the warm revision of a service, unless a rollout needs it; 0: none.
func idleRevision(r state.Reader, svc *core.Service) int {
	if svc.Previous == 0 {
		return 0
	}
	newest, exists := state.Rollouts.Get(r, core.RolloutID(svc.Name, svc.Rollouts))
	isPart := newest.From == svc.Previous || newest.To == svc.Previous
	if exists && isPart && !newest.Phase.Done() {
		return 0
	}
	return svc.Previous
}

// idleInstances returns the instances of warm revisions by service, and those that give up their room already.
func idleInstances(r state.Reader) (warm map[string][]core.Instance, leaving []core.Instance) {
	warm = map[string][]core.Instance{}
	for name, svc := range state.Services.All(r) {
		idle := idleRevision(r, &svc)
		if idle == 0 && svc.Evicted == nil {
			continue
		}

		for _, inst := range state.Instances.By(r, state.ByService, name) {
			switch {
			case inst.Run != "":
			case inst.Revision == idle:
				warm[name] = append(warm[name], inst)
			case svc.Evicted != nil && inst.Revision == svc.Evicted.Revision:
				leaving = append(leaving, inst)
			}
		}
	}
	return warm, leaving
}

func ledgerWithout(r state.Reader, instances []core.Instance) *place.Ledger {
	ledger := place.NewLedger()
	for id, inst := range state.Instances.All(r) {
		ledger.Set(id, Claim(r, &inst))
	}
	for i := range instances {
		ledger.Remove(instances[i].ID)
	}
	return ledger
}

func flatten(warm map[string][]core.Instance) []core.Instance {
	return slices.Concat(slices.Collect(maps.Values(warm))...)
}

// ServingLedger returns the room that is taken for a revision that serves.
func ServingLedger(r state.Reader) *place.Ledger {
	warm, leaving := idleInstances(r)
	return ledgerWithout(r, append(leaving, flatten(warm)...))
}

// MakeRoom ends the warm revisions that are in the way of a request, and returns for how many of its instances there
// will be room. The warm revision of the request's own service ends first.
func MakeRoom(tx *state.Tx, request place.Request) int {
	warm, leaving := idleInstances(tx)
	if len(warm)+len(leaving) == 0 {
		return 0
	}

	ledger, targets := ledgerWithout(tx, slices.Concat(leaving, flatten(warm))), ComputeTargets(tx)
	fitting := func() int {
		places, _ := ledger.Place(request, targets)
		return len(places)
	}
	most := fitting()

	others := slices.DeleteFunc(slices.Sorted(maps.Keys(warm)), func(name string) bool { return name == request.Service })
	for _, name := range append(others, request.Service) {
		for i := range warm[name] {
			ledger.Set(warm[name][i].ID, Claim(tx, &warm[name][i]))
		}
		if fitting() == most {
			continue
		}

		for i := range warm[name] {
			ledger.Remove(warm[name][i].ID)
		}
		leaving = append(leaving, warm[name]...)
		evict(tx, name)
	}

	for i := range leaving {
		ledger.Set(leaving[i].ID, Claim(tx, &leaving[i]))
	}
	return most - fitting()
}

func evict(tx *state.Tx, service string) {
	for _, name := range WithWarmCallers(tx, service) {
		svc, _ := state.Services.Get(tx, name)
		if revision := idleRevision(tx, &svc); revision != 0 {
			svc.Evicted = &core.Evicted{Revision: revision, Until: svc.KeepUntil}
			putWithoutWarm(tx, &svc)
		}
	}
}

func putWithoutWarm(tx *state.Tx, svc *core.Service) {
	svc.Previous, svc.KeepUntil = 0, time.Time{}
	state.Services.Put(tx, svc.Name, *svc)
}

// EndWarmWith ends the warm revisions that have an artifact, because no rollback may return to it.
func EndWarmWith(tx *state.Tx, driver string, digest core.Digest) {
	var ending []string
	for name, svc := range state.Services.All(tx) {
		warm, exists := state.Revisions.Get(tx, core.RevisionID(name, idleRevision(tx, &svc)))
		if exists && warm.Spec.Compute.Driver == driver && warm.Spec.Artifact.Digest == digest {
			ending = append(ending, WithWarmCallers(tx, name)...)
		}
	}

	for _, name := range ending {
		if svc, _ := state.Services.Get(tx, name); idleRevision(tx, &svc) != 0 {
			putWithoutWarm(tx, &svc)
		}
	}
}

// WithWarmCallers returns a service, and those of its environment whose warm revisions call its warm one, directly or
// through others. Their calls would keep it running.
func WithWarmCallers(r state.Reader, service string) []string {
	services, members := []string{service}, MembersWith(r, service)
	for i := 0; i < len(services); i++ {
		called, _ := state.Services.Get(r, services[i])
		for _, member := range members {
			svc, _ := state.Services.Get(r, member)
			warm, _ := state.Revisions.Get(r, core.RevisionID(member, svc.Previous))
			if called.Previous != 0 && warm.Spec.Pin(called.Name) == called.Previous && !slices.Contains(services, member) {
				services = append(services, member)
			}
		}
	}
	return services
}

// MembersWith returns the services of the environment that has a service; none: it is in no environment.
func MembersWith(r state.Reader, service string) []string {
	for _, is := range state.Environments.All(r) {
		if slices.Contains(is.Services, service) {
			return slices.Clone(is.Services)
		}
	}
	return nil
}

// LacksRoom returns rollout.View.LacksRoom.
func LacksRoom(r state.Reader, service string) func(revision, count int) bool {
	return func(revision, count int) bool {
		var own []core.Instance
		svc, _ := state.Services.Get(r, service)
		for _, inst := range state.Instances.By(r, state.ByService, service) {
			if inst.Revision != svc.Active || inst.Desired != core.DesiredRun {
				own = append(own, inst) // it is of that revision, or ends for it
			}
		}

		rev, _ := state.Revisions.Get(r, core.RevisionID(service, revision))
		request, targets := Request(r, service, revision, count, &rev.Spec), ComputeTargets(r)
		beside, _ := ledgerWithout(r, own).Place(request, targets)
		for _, inst := range state.Instances.By(r, state.ByService, service) {
			own = append(own, inst)
		}
		instead, _ := ledgerWithout(r, own).Place(request, targets)
		return len(beside) < count && len(instead) == count
	}
}
