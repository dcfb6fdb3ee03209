package features_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/backup/checkpoint"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
)

// oldTogether applies services with one instance, which all become too old at the same moment.
func (p *patches) oldTogether(count int, rebuilt bool) (first map[string]bool) {
	var all []core.Declared
	for i := range count {
		d := version(fmt.Sprint("s", i), 1, 1)
		d.Spec.Routes = nil
		all = append(all, d)
	}
	p.apply(all...)
	for i := range all {
		p.rest(all[i].Name, 1, 1)
	}
	<-time.After(time.Hour)
	for i := range all {
		all[i].Patch = &core.PatchSpec{MaxAge: core.Duration(30 * time.Minute)}
	}
	first = map[string]bool{}
	for id := range state.Instances.All(p.state.View()) {
		first[id] = true
	}
	p.update("local:ann", func(tx *state.Tx) {
		for i := range all {
			if rebuilt {
				p.set(func() { p.rebuilt[all[i].Spec.Artifact.Source] = "another build" })
			}
			state.Patchings.Put(tx, all[i].Name, core.Patching{Format: core.Format, Service: all[i].Name, Spec: *all[i].Patch})
		}
	})
	return first
}

// At most four services replace instances because of their age, one by one or with a rollout of a newer artifact.
func TestManyServicesReachMaxAgeTogether(t *testing.T) {
	soak.Slow(t)
	for _, rebuilt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p := patchesOf(newWorld(t))
			first, most := p.oldTogether(9, rebuilt), 0
			p.until("all instances are new", func(v *state.View) bool {
				replacing, left := 0, 0
				for id, inst := range state.Instances.All(v) {
					if !first[id] || inst.Desired != core.DesiredRun {
						continue
					}
					left++
					if svc, _ := state.Services.Get(v, inst.Service); inst.Reason != "" || svc.Revision != svc.Active {
						replacing++
					}
				}
				most = max(most, replacing)
				return left == 0
			})
			if most != 4 {
				t.Errorf("rebuilt: %t; %d services have replaced instances at the same time, want 4", rebuilt, most)
			}
		})
	}
}

// Services whose replacement a policy refuses do not keep the others from theirs.
func TestRefusedServicesDoNotHoldMaxAgeBack(t *testing.T) {
	soak.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		frozen := core.DeclaredPolicy{Name: "frozen", Spec: core.PolicySpec{
			Level: core.PolicyDenies, Require: "service.name == 's8' || change.principal == 'local:ann'",
		}}
		_, err := p.policies.Apply(t.Context(), ann(), []core.DeclaredPolicy{frozen}, nil)
		p.must(err)
		first := p.oldTogether(9, false)
		p.until("s8 has a new instance", func(v *state.View) bool {
			for id := range state.Instances.By(v, state.ByService, "s8") {
				if !first[id] {
					return true
				}
			}
			return false
		})
	})
}

// A finding without a severity is patched as a medium one. After a return to a checkpoint, the replacement does not
// come back by itself.
func TestAutomaticPatchOfUnknownSeverityAndItsUndoing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop, other := version("shop", 1, 1), version("other", 1, 1)
		shop.Patch = &core.PatchSpec{Auto: core.AdvisoryMedium}
		// the artifact stays in use, and is not blocked
		other.Spec.Artifact, other.Patch = shop.Spec.Artifact, &core.PatchSpec{Auto: core.AdvisoryHigh}
		p.apply(shop, other)
		p.rest("shop", 1, 1)
		p.rest("other", 1, 1)
		before := p.state.View().Seq()
		source := shop.Spec.Artifact.Source
		p.assess(source, vulnerable("GO-2026-0001", core.AdvisoryUnknown))
		p.set(func() { p.rebuilt[source] = "built again" })
		p.assess(source)
		p.rest("shop", 2, 1)
		_, err := p.checkpoints.Return(t.Context(), ann().WithVerb(core.VerbCheckpointRestore), core.Point{Seq: before},
			checkpoint.ReturnOptions{})
		p.must(err)
		p.rest("shop", 1, 1)
		<-time.After(65 * time.Minute)
		for name, rollouts := range map[string]int{"shop": 3, "other": 1} {
			if svc, _ := state.Services.Get(p.state.View(), name); svc.Active != 1 || svc.Rollouts != rollouts {
				t.Errorf("%s has revision %d after %d rollouts, want revision 1 after %d", name, svc.Active, svc.Rollouts, rollouts)
			}
		}
	})
}
