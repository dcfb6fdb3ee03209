package features_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/core/state/loop/looptest"
)

// patches runs the loop over patches in a world, one leader after the other.
type patches struct {
	*world
	stop context.CancelFunc
}

func patchesOf(w *world) *patches {
	p := &patches{world: w}
	var group sync.WaitGroup
	group.Go(func() {
		for w.ctx.Err() == nil {
			ctx, stop := context.WithCancel(w.ctx)
			w.set(func() { p.stop = stop })
			looptest.Run(ctx, w.t, w.state, w.patching.Loop())
			stop()
		}
	})
	w.t.Cleanup(group.Wait)
	return p
}

// watchPool fails the test if the shop ever has too few endpoints or too many instances.
func (p *patches) watchPool(least, most int) {
	p.t.Helper()
	v := p.state.View()
	if route, _ := state.Routes.Get(v, "shop"); len(route.Pools) > 0 {
		serve := 0
		for _, pool := range route.Pools {
			if pool.Weight > 0 {
				serve += len(pool.Endpoints)
			}
		}
		if serve < least {
			p.t.Errorf("I2: %d endpoints", serve)
		}
	}
	if n := len(p.instances()); n > most {
		p.t.Errorf("%d instances", n)
	}
}

// Instances that are too old are replaced one after the other. The service keeps its full number of instances.
func TestRepaving(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 4)
		shop.Patch = &core.PatchSpec{MaxAge: core.Duration(2 * time.Minute)}
		p.apply(shop)
		p.rest("shop", 1, 4)
		first := p.instances()
		p.until("all are new", func(v *state.View) bool {
			p.watchPool(4, 5)
			for id, inst := range state.Instances.By(v, state.ByService, "shop") {
				if age := time.Since(inst.Created); age > 150*time.Second && inst.Desired == core.DesiredRun {
					t.Errorf("%s is %s old", id, age)
				}
			}
			for _, id := range first {
				if inst, there := state.Instances.Get(v, id); there && inst.Desired == core.DesiredRun {
					return false
				}
			}
			return true
		})
		if svc, _ := state.Services.Get(p.state.View(), "shop"); svc.Revisions != 1 {
			t.Errorf("%d revisions: nothing but age has changed", svc.Revisions)
		}
		shop.Patch, shop.NoPatch = nil, true
		if plan, err := p.ops.Plan(t.Context(), ann(), core.Set{Services: []core.Declared{shop}}); err != nil ||
			plan.Services[0].Action != core.ActionScale || len(plan.Services[0].Diff) != 1 {
			t.Errorf("%+v, %v", plan, err)
		}
		p.apply(shop)
		if state.Patchings.Seq(p.state.View(), "shop") != 0 {
			t.Error("it goes on")
		}
		p.orphans()
	})
}

// If the artifact was rebuilt at its source, old instances are replaced by a rollout of the new one.
func TestRepavingTakesTheNewestArtifact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 3)
		shop.Patch = &core.PatchSpec{MaxAge: core.Duration(time.Minute)}
		p.apply(shop)
		p.rest("shop", 1, 3)
		p.set(func() { p.rebuilt[shop.Spec.Artifact.Source] = "another build" })
		p.until("revision 2 serves", func(v *state.View) bool {
			p.watchPool(3, 6)
			svc, _ := state.Services.Get(v, "shop")
			return svc.Active == 2
		})
		rev, _ := state.Revisions.Get(p.state.View(), "shop/2")
		if rev.Spec.Artifact.Digest != core.DigestBytes([]byte("another build")) ||
			rev.Spec.Artifact.Source != shop.Spec.Artifact.Source {
			t.Errorf("%+v", rev.Spec.Artifact)
		}
	})
}

// A freeze delays replacements that have time.
func TestFreezeHoldsRepavingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 2)
		shop.Patch = &core.PatchSpec{MaxAge: core.Duration(time.Minute)}
		p.apply(shop)
		p.rest("shop", 1, 2)
		first := p.instances()
		until := time.Now().Add(10 * time.Minute)
		freeze := core.DeclaredPolicy{
			Name: "freeze",
			Spec: core.PolicySpec{Level: core.PolicyDenies, Rule: &core.PolicyRule{Name: "freeze", Windows: []core.PolicyWindow{
				{Name: "audit", From: "2000-01-01 00:00", To: until.UTC().Format("2006-01-02 15:04")},
			}}},
		}
		if _, err := p.policies.Apply(t.Context(), ann(), []core.DeclaredPolicy{freeze}, nil); err != nil {
			t.Fatal(err)
		}
		<-time.After(5 * time.Minute)
		synctest.Wait()
		for i, id := range p.instances() {
			if id != first[i] {
				t.Errorf("%s was made during the freeze", id)
			}
		}
		<-time.After(5 * time.Minute)
		p.until("they are new", func(*state.View) bool {
			return p.instances()[0] != first[0] && p.instances()[0] != first[1]
		})
	})
}

const critical = "CVE-2026-0001"

// assess stores the content of an artifact, as after a scan.
func (p *patches) assess(source string, found ...core.Vulnerability) {
	p.t.Helper()
	a, err := p.Resolve(p.ctx, core.Compute{}, core.Artifact{Source: source})
	p.must(err)
	p.update("controller", func(tx *state.Tx) {
		state.Assessments.Put(tx, core.BillID("process", a.Digest), core.Assessment{
			Format: core.Format, Driver: "process", Digest: a.Digest, At: time.Now(), Vulnerabilities: found,
		})
	})
}

func vulnerable(id string, severity core.AdvisorySeverity) core.Vulnerability {
	return core.Vulnerability{
		ID: id, Package: "openssl", Version: "3.0.1", Type: "deb", Severity: severity, Since: time.Now(),
	}
}

// patch starts a patch, and waits for its end.
func (p *patches) patch(request core.PatchRequest) core.Patch {
	p.t.Helper()
	request.Run = true
	began, err := p.patching.Start(p.ctx, ann(), request)
	p.must(err)
	return p.over(began.ID)
}

func (p *patches) over(id string) (out core.Patch) {
	p.t.Helper()
	p.until("patch "+id+" is over", func(v *state.View) bool {
		out, _ = state.Patches.Get(v, id)
		return out.State.Over()
	})
	return out
}

// Services are patched in waves of one, two and four, also with changing leaders. No rollout runs twice, and a replaced
// version does not return.
func TestPatchInWaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		names := []string{"a", "bb", "ccc", "dddd", "eeeee"}
		for _, name := range names {
			d := version(name, 1, 2)
			p.apply(d)
			p.assess(d.Spec.Artifact.Source, vulnerable(critical, core.AdvisoryCritical))
		}
		for _, name := range names {
			p.rest(name, 1, 2)
		}
		for _, name := range names {
			p.set(func() { p.rebuilt[name+"-1.tar.gz"] = name + " built again" })
			p.assess(name + "-1.tar.gz")
		}
		began, err := p.patching.Start(p.ctx, ann(), core.PatchRequest{Vulnerability: critical, Run: true})
		p.must(err)
		kills, most := 0, 0
		p.until("all are patched", func(v *state.View) bool {
			now, _ := state.Patches.Get(v, began.ID)
			rolling := 0
			for i := range now.Steps {
				if now.Steps[i].State == core.StepRolling {
					rolling++
				}
			}
			most = max(most, rolling)
			if rolling > 0 && kills < 6 {
				kills++
				p.set(func() { p.stop() })
				p.kill()
			}
			return now.State.Over()
		})
		now, _ := state.Patches.Get(p.state.View(), began.ID)
		waves := map[int]int{}
		for i := range now.Steps {
			waves[now.Steps[i].Wave]++
			if s := now.Steps[i]; s.State != core.StepPatched || len(s.Fixes) != 1 || s.Rollout != s.Service+"/2" {
				t.Errorf("%+v", s)
			}
		}
		if waves[1] != 1 || waves[2] != 2 || waves[3] != 2 || most > 2 || kills == 0 {
			t.Errorf("waves %v, %d at a time, %d leaders killed", waves, most, kills)
		}
		for _, name := range names {
			p.rest(name, 2, 2)
			if blocked, _ := state.Blocked.Get(p.state.View(),
				core.BillID("process", core.DigestBytes([]byte(name+"-1.tar.gz")))); len(blocked.Vulnerabilities) != 1 {
				t.Errorf("%s can come back: %+v", name, blocked)
			}
		}
	})
}

// A replacement with vulnerabilities is refused, with the reason.
func TestPatchRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 1)
		source := shop.Spec.Artifact.Source
		p.apply(shop)
		p.assess(source, vulnerable(critical, core.AdvisoryCritical), vulnerable("CVE-2026-0002", core.AdvisoryLow))
		p.rest("shop", 1, 1)
		for build, c := range map[string]struct {
			found []core.Vulnerability
			want  string
		}{
			"": {nil, "no newer version at " + source + "; other versions count only with follow"},
			"same": {
				[]core.Vulnerability{vulnerable(critical, core.AdvisoryCritical)},
				"the replacement has " + critical + ", too: openssl 3.0.1",
			},
			"new": {
				[]core.Vulnerability{vulnerable("CVE-2026-0003", core.AdvisoryCritical)},
				"new vulnerability CVE-2026-0003 (critical), which is as severe",
			},
		} {
			p.set(func() { p.rebuilt[source] = build })
			if build != "" {
				p.assess(source, c.found...)
			}
			if s := p.patch(core.PatchRequest{Vulnerability: critical}).Steps[0]; s.State != core.StepRefused ||
				!strings.Contains(s.Note, c.want) {
				t.Errorf("%q: %+v", build, s)
			}
		}
		if svc, _ := state.Services.Get(p.state.View(), "shop"); svc.Revisions != 1 {
			t.Errorf("%d revisions", svc.Revisions)
		}
		if _, err := p.patching.Start(p.ctx, ann(), core.PatchRequest{Vulnerability: "CVE-2020-1"}); !core.IsNotFound(err) {
			t.Error(err)
		}
	})
}

// A service is patched automatically if it declares that: the latest version that it follows is rolled out when it is
// known to be better. Applying the old declaration keeps it.
func TestPatchFollowsVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 2)
		shop.Spec.Artifact.Source = "shop:1.4.2"
		shop.Patch = &core.PatchSpec{Follow: "1.4.x", Auto: core.AdvisoryHigh}
		p.set(func() { p.tags = []string{"1.4.1", "1.4.2", "1.4.10", "1.5.0"} })
		p.apply(shop)
		p.rest("shop", 1, 2)
		p.assess("shop:1.4.2", vulnerable(critical, core.AdvisoryCritical))
		scanning := func(v *state.View) bool {
			for _, patch := range state.Patches.All(v) {
				return patch.Steps[0].State == core.StepScanning && patch.Steps[0].To.Source == "shop:1.4.10"
			}
			return false
		}
		p.until("the newest version is scanned", scanning)
		<-time.After(time.Minute)
		if !scanning(p.state.View()) {
			t.Error("it did not wait for the content")
		}
		p.assess("shop:1.4.10")
		p.rest("shop", 2, 2)
		plan, err := p.ops.Plan(p.ctx, ann(), core.Set{Services: []core.Declared{shop}})
		if err != nil || plan.Services[0].Action != core.ActionNone || len(plan.Services[0].Warnings) == 0 ||
			!strings.Contains(plan.Services[0].Warnings[0], "keeps shop:1.4.10 instead of shop:1.4.2") {
			t.Errorf("%+v, %v", plan.Services, err)
		}
		shop.Spec.Artifact.Source = "shop:1.5.0"
		shop.Patch = &core.PatchSpec{Follow: "1.5.x"}
		plan, err = p.ops.Plan(p.ctx, ann(), core.Set{Services: []core.Declared{shop}})
		if err != nil || plan.Services[0].Action != core.ActionUpdate {
			t.Errorf("%+v, %v", plan.Services, err)
		}
	})
}

// A replacement that does not come up, or goes bad in its bake, is undone; that is an exception with an end, and is not
// tried again.
func TestPatchGoesBack(t *testing.T) {
	for name, phase := range map[string]core.RolloutPhase{
		"does not come up": core.RolloutProvisioning, "goes bad in its bake": core.RolloutBaking,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := patchesOf(newWorld(t))
				shop := version("shop", 1, 2)
				shop.Spec.Artifact.Source = "shop:1.4.2"
				shop.Spec.Rollout.Bake = core.Duration(20 * time.Second)
				shop.Patch = &core.PatchSpec{Follow: "1.4.x", Auto: core.AdvisoryCritical}
				p.set(func() { p.tags = []string{"1.4.2", "1.4.3"} })
				p.apply(shop)
				p.rest("shop", 1, 2)
				p.assess("shop:1.4.3")
				p.assess("shop:1.4.2", vulnerable(critical, core.AdvisoryCritical))
				p.until("it is rolled out", func(v *state.View) bool {
					r, _ := state.Rollouts.Get(v, "shop/2")
					return r.Phase >= phase
				})
				p.set(func() { p.bad["shop:1.4.3"] = true })
				p.rest("shop", 1, 2)
				id := core.TriageID(critical, "shop", "")
				p.until("there is an exception", func(v *state.View) bool { return state.Triages.Seq(v, id) != 0 })
				exception, _ := state.Triages.Get(p.state.View(), id)
				if exception.By == "" || time.Until(exception.Until) > 8*24*time.Hour ||
					!strings.Contains(exception.Reason, "shop/2") {
					t.Errorf("%+v", exception)
				}
				<-time.After(65 * time.Minute) // sources are read once an hour
				synctest.Wait()
				if svc, _ := state.Services.Get(p.state.View(), "shop"); svc.Rollouts != 2 || svc.Active != 1 {
					t.Errorf("it was tried again: %+v", svc)
				}
				p.assess("shop:1.4.4")
				p.set(func() { p.tags = append(p.tags, "1.4.4") })
				<-time.After(time.Hour)
				p.rest("shop", 3, 2) // another one is
			})
		})
	}
}

// A patch that is requested during a rollout reports what it waits for, and continues after it.
func TestPatchWaitsForRollout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := patchesOf(newWorld(t))
		shop := version("shop", 1, 2)
		source := shop.Spec.Artifact.Source
		p.apply(shop)
		p.assess(source, vulnerable(critical, core.AdvisoryCritical))
		p.rest("shop", 1, 2)
		shop.Spec.Env, shop.Spec.Rollout.Bake = map[string]string{"MODE": "fast"}, core.Duration(time.Minute)
		p.apply(shop)
		p.set(func() { p.rebuilt[source] = "built again" })
		p.assess(source)
		began, err := p.patching.Start(p.ctx, ann(), core.PatchRequest{Run: true})
		p.must(err)
		p.until("it reports what it waits for", func(v *state.View) bool {
			now, _ := state.Patches.Get(v, began.ID)
			return now.Steps[0].Note == "it waits: rollout shop/2 is in progress"
		})
		if now := p.over(began.ID); now.Steps[0].State != core.StepPatched {
			t.Errorf("%+v", now.Steps)
		}
	})
}
