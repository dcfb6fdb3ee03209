package features_test

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/feature/patching/derive"
	"github.com/instarhq/instar/core/feature/patching/sbom"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/e2e/soak"
	"github.com/instarhq/instar/sdk/scan"
)

// workshop is a world with a shop, a command that derives, and a scanner. Version 1 of a package is the vulnerable one.
type workshop struct {
	*patches
	sbom.Documents
	dir  string
	shop core.Declared

	advisories []core.Vulnerability
	upgraded   map[core.Digest][]string // the packages of each artifact that have version 2
	runs       int
	failure    error
	lacks      string // a package that the mirror cannot upgrade
}

// deriveTime is how long the command of a workshop takes.
const deriveTime = 10 * time.Second

func newWorkshop(t *testing.T, spec *core.PatchSpec) *workshop {
	w := &workshop{dir: t.TempDir(), shop: version("shop", 1, 1), upgraded: map[core.Digest][]string{}}
	world := newWorld(t)
	world.patching.Deriver, world.patching.SBOMs = w, &sbom.Importer{Documents: w}
	w.patches, w.shop.Patch = patchesOf(world), spec
	w.rebuild("original")
	w.apply(w.shop)
	w.rest("shop", 1, 1)
	return w
}

func (w *workshop) Types(core.Compute) ([]string, error) { return []string{"deb"}, nil }

func (w *workshop) Derive(ctx context.Context, request derive.Request) (made core.Artifact, err error) {
	w.set(func() { w.runs++ })
	select {
	case <-ctx.Done():
		return made, ctx.Err()
	case <-time.After(deriveTime):
	}

	w.set(func() {
		made.Source, err = fmt.Sprint("derived-", w.runs), w.failure
		made.Digest = core.DigestBytes([]byte(made.Source))
		w.upgraded[made.Digest] = slices.Clone(w.upgraded[request.Parent.Digest])
		for _, p := range request.Packages {
			if p.Name != w.lacks {
				w.upgraded[made.Digest] = append(w.upgraded[made.Digest], p.Name)
			}
		}
	})
	w.scan()
	return made, err
}

func (w *workshop) OpenDocument(_ context.Context, digest core.Digest) (*os.File, error) {
	var packages []scan.Package
	w.set(func() {
		for _, name := range []string{"ssl", "zlib"} {
			p := scan.Package{Name: name, Type: "deb", Version: "1"}
			if slices.Contains(w.upgraded[digest], name) {
				p.Version = "2"
			}
			packages = append(packages, p)
		}
	})

	file, err := os.Create(filepath.Join(w.dir, string(digest)))
	w.must(err)
	packed := gzip.NewWriter(file)
	w.must(json.NewEncoder(packed).Encode(map[string][]scan.Package{"packages": packages}))
	w.must(errors.Join(packed.Close(), file.Close()))
	return os.Open(file.Name())
}

func (w *workshop) scan() {
	var all []core.Assessment
	w.set(func() {
		for digest, upgraded := range w.upgraded {
			isFixed := func(v core.Vulnerability) bool { return slices.Contains(upgraded, v.Package) }
			all = append(all, core.Assessment{
				Format: core.Format, Digest: digest, Vulnerabilities: slices.DeleteFunc(slices.Clone(w.advisories), isFixed),
			})
		}
	})
	w.update("scanner", func(tx *state.Tx) {
		for _, a := range all {
			id := core.BillID("process", a.Digest)
			state.SBOMs.Put(tx, id, core.Bill{Format: core.Format, Digest: a.Digest, Document: a.Digest})
			state.Assessments.Put(tx, id, a)
		}
	})
}

// rebuild gives the source of the shop another content.
func (w *workshop) rebuild(content string, upgraded ...string) {
	w.set(func() {
		w.rebuilt[w.shop.Spec.Artifact.Source], w.upgraded[core.DigestBytes([]byte(content))] = content, upgraded
	})
	w.scan()
}

func (w *workshop) advise(name, kind string, fixed ...string) {
	v := vulnerable("DSA-"+name, core.AdvisoryCritical)
	v.Package, v.Version, v.Type, v.Fixed = name, "1", kind, fixed
	w.set(func() { w.advisories = append(w.advisories, v) })
	w.scan()
}

// awaitRevision waits until a revision serves and no patch is open.
func (w *workshop) awaitRevision(number int) core.Artifact {
	w.t.Helper()
	w.rest("shop", number, 1)
	for id := range state.Patches.All(w.state.View()) {
		w.over(id)
	}
	rev, _ := state.Revisions.Get(w.state.View(), core.RevisionID("shop", number))
	return rev.Spec.Artifact
}

func (w *workshop) wantRuns(want int) {
	w.t.Helper()
	var got int
	w.set(func() { got = w.runs })
	if got != want {
		w.t.Errorf("the command ran %d times, want %d", got, want)
	}
}

func (w *workshop) wantPlan(action core.Action, warning string) {
	w.t.Helper()
	if p := w.planned(w.shop); p.Action != action || !strings.Contains(strings.Join(p.Warnings, "\n"), warning) {
		w.t.Errorf("%s with %q, want %s with %q", p.Action, p.Warnings, action, warning)
	}
}

func TestDerivedArtifactStaysUntilTheSourceIsFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorkshop(t, &core.PatchSpec{Auto: core.AdvisoryHigh, Derive: true, MaxAge: core.Duration(40 * time.Minute)})
		parent := w.awaitRevision(1)
		declared, _ := state.DesiredService(w.state.View(), "shop")

		w.advise("ssl", "deb", "2")
		w.awaitRevision(2)
		w.advise("zlib", "deb", "2")
		if second := w.awaitRevision(3); !second.IsDerived() || second.Origin() != parent {
			t.Errorf("%+v is not derived from %+v", second, parent)
		}
		if state.Artifacts(w.state.View())["process"][parent.Digest] != parent {
			t.Error("the parent is not kept")
		}

		w.wantPlan(core.ActionNone, "it was patched and keeps")
		now, _ := state.DesiredService(w.state.View(), "shop")
		if state.ServiceResult(&now) != state.ServiceResult(&declared) {
			t.Error("a Git source would take the patch for a difference")
		}

		// Neither the search nor max_age takes a source that lacks one of the fixes.
		w.rebuild("half", "ssl")
		w.wantPlan(core.ActionUpdate, "ssl 1 → 2, zlib 1 → 2")
		<-time.After(62 * time.Minute)
		w.awaitRevision(3)

		w.rebuild("fixed", "ssl", "zlib")
		<-time.After(62 * time.Minute)
		if last := w.awaitRevision(4); last.IsDerived() {
			t.Errorf("it has not returned: %+v", last)
		}
		w.wantRuns(2)
		if n := len(maps.Collect(state.Patches.All(w.state.View()))); n != 3 {
			t.Errorf("%d patches were stored for 3 rollouts", n)
		}
	})
}

func TestDerivingSurvivesTheLeaderAndIsShared(t *testing.T) {
	soak.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorkshop(t, nil)
		twin := version("ab", 1, 1)
		twin.Spec.Artifact = w.shop.Spec.Artifact
		w.apply(twin)
		w.rest("ab", 1, 1)
		w.advise("ssl", "deb", "2")
		w.advise("left-pad", "npm", "2")
		w.rebuild("newer, and as vulnerable")

		began, err := w.patching.Start(w.ctx, ann(), core.PatchRequest{Derive: true, Run: true})
		w.must(err)
		<-time.After(deriveTime / 2)
		w.set(func() { w.stop() })
		for _, s := range w.over(began.ID).Steps {
			isExplained := fmt.Sprint(s.Packages) == "[ssl 1 → 2]" && strings.Contains(fmt.Sprint(s.Left), "left-pad (npm)")
			if s.State != core.StepPatched || !isExplained {
				t.Errorf("%+v", s)
			}
		}
		w.wantRuns(2)

		// Without auto, a command returns to the source.
		request := core.PatchRequest{Services: []string{"shop"}, Vulnerability: "DSA-ssl"}
		if s := w.patch(request).Steps[0]; s.State != core.StepSkipped {
			t.Errorf("%+v", s)
		}
		w.rebuild("fixed", "ssl")
		if s := w.patch(request).Steps[0]; s.State != core.StepPatched || s.To.IsDerived() {
			t.Errorf("%+v", s)
		}
	})
}

func TestWhatCannotBeDerivedSaysWhy(t *testing.T) {
	soak.Slow(t)
	for want, prepare := range map[string]func(*workshop){
		"a library of the application": func(w *workshop) { w.advise("ssl", "npm", "2") },
		"no fixed version of ssl":      func(w *workshop) { w.advise("ssl", "deb") },
		"not a valid name":             func(w *workshop) { w.advise("-rf", "deb", "2") },
		"cannot derive: dead mirror": func(w *workshop) {
			w.failure = errors.New("dead mirror")
			w.advise("ssl", "deb", "2")
		},
		"needs ssl 2, and the upgrade has left 1": func(w *workshop) {
			w.lacks = "ssl"
			w.advise("ssl", "deb", "2")
		},
		"declared with a checksum": func(w *workshop) {
			w.shop.Spec.Artifact.Checksum = string(w.awaitRevision(1).Digest)
			w.apply(w.shop)
			w.awaitRevision(2)
			w.advise("ssl", "deb", "2")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorkshop(t, nil)
			prepare(w)
			s := w.patch(core.PatchRequest{Derive: true}).Steps[0]
			if s.State != core.StepRefused || !strings.Contains(fmt.Sprint(s.Note, s.Left), want) {
				t.Errorf("%+v, want %q", s, want)
			}
		})
	}
}

func TestAutomaticDerivingBacksOff(t *testing.T) {
	soak.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorkshop(t, &core.PatchSpec{Auto: core.AdvisoryHigh, Derive: true})
		w.lacks = "ssl"
		w.advise("ssl", "deb", "2")
		<-time.After(70 * time.Minute)
		w.wantRuns(1)

		w.set(func() { w.lacks = "" })
		<-time.After(2 * time.Hour)
		w.awaitRevision(2)
	})
}

func TestRollbackFromDerivedArtifactStays(t *testing.T) {
	soak.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorkshop(t, &core.PatchSpec{Auto: core.AdvisoryHigh, Derive: true})
		w.advise("ssl", "deb", "2")
		parent := w.awaitRevision(2).Parent
		w.update("ann", func(tx *state.Tx) { state.Blocked.Delete(tx, core.BillID("process", parent)) })
		_, err := w.ops.Rollback(w.ctx, ann(), "shop", 0)
		w.must(err)
		w.wantPlan(core.ActionNone, "")

		<-time.After(62 * time.Minute)
		w.awaitRevision(1)
		w.wantRuns(1)

		w.advise("zlib", "deb", "2")
		w.awaitRevision(3)
	})
}

func TestCancelStopsDeriving(t *testing.T) {
	soak.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorkshop(t, nil)
		w.advise("ssl", "deb", "2")
		began, err := w.patching.Start(w.ctx, ann(), core.PatchRequest{Derive: true})
		w.must(err)
		<-time.After(deriveTime / 2)
		_, err = w.patching.Cancel(w.ctx, ann(), began.ID)
		w.must(err)

		<-time.After(deriveTime)
		w.wantRuns(1)
		if state.SBOMs.Seq(w.state.View(), core.BillID("process", core.DigestBytes([]byte("derived-1")))) != 0 {
			t.Error("the command has run to its end")
		}
	})
}

func TestDeclarationCannotNameAParent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, a := range []core.Artifact{{Source: "a", Parent: core.DigestBytes(nil)}, {Source: "a", DerivedSource: "b"}} {
			shop := version("shop", 1, 1)
			shop.Spec.Artifact = a
			_, err := w.ops.Plan(w.ctx, ann(), core.Set{Services: []core.Declared{shop}})
			if core.CodeOf(err) != core.CodeInvalid {
				t.Errorf("%+v: %v", a, err)
			}
		}
	})
}
