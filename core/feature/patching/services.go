package patching

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/instarhq/instar/core/deploy/admission"
	"github.com/instarhq/instar/core/deploy/rebalance"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/decide/undo"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/ensembles"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/sdk/kit/english"
)

const (
	// patchesAtOnce is the default number of services that a patch rolls out at a time.
	patchesAtOnce = 8
	// acceptedFor is the time for which the vulnerabilities of a service are accepted after a failed patch. Then an
	// operator must decide.
	acceptedFor = 7 * 24 * time.Hour
	// lookups is the number of parallel requests to sources.
	lookups = 8
)

// startServices finds newer artifacts of services, and begins a patch with them. The next step scans them.
func (f *Feature) startServices(ctx context.Context, meta core.Meta, request core.PatchRequest) (core.Patch, error) {
	view := f.State.View()
	if err := state.CheckLevel(view, "a patch", core.LevelApplications); err != nil {
		return core.Patch{}, err
	}
	if request.Derive {
		if err := state.CheckLevel(view, "a derived artifact", core.LevelKeeping); err != nil {
			return core.Patch{}, err
		}
	}
	if err := state.CheckNotFrozen(view); err != nil {
		return core.Patch{}, err
	}
	revisions, err := f.findAffected(ctx, view, &request)
	if err != nil {
		return core.Patch{}, err
	}
	p := core.Patch{
		Format: core.Format, ID: uuid.New().String()[:8], Vulnerability: request.Vulnerability, State: core.PatchPlanned,
		By: meta.Principal, Reason: meta.Reason,
		Started: f.Now().UTC().Round(0), AtOnce: cmp.Or(request.AtOnce, patchesAtOnce), AnyTime: request.AnyTime,
		Auto: meta.Principal == patch.Principal, Steps: make([]core.PatchStep, len(revisions)),
	}
	if request.Run {
		p.State = core.PatchRunning
	}
	var group sync.WaitGroup
	places := make(chan struct{}, lookups)
	for i := range revisions {
		group.Go(func() {
			places <- struct{}{}
			defer func() { <-places }()
			p.Steps[i] = f.stepOf(ctx, view, &revisions[i], &p, request.Derive)
		})
	}
	group.Wait()
	if !slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool { return !s.State.Over() }) {
		p.State, p.Ended = core.PatchDone, p.Started
		if p.Auto {
			return p, nil // automatic patching repeats the search, so there is nothing to store
		}
		if err := comparisonFailure(view); err != nil {
			return core.Patch{}, err
		}
	}
	_, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		if state.Patches.Seq(tx, p.ID) != 0 {
			return core.Errorf(core.CodeUnavailable, "the id %s is taken: try again", p.ID)
		}
		next, _, _ := patch.Advance(p, f.situations(tx), f.Now())
		if p.Auto && next.State.Over() {
			p = next
			return nil // as above
		}
		if next.State == core.PatchRunning {
			next.Wave = 0 // the leader's loop begins the first wave
		}
		state.Patches.Put(tx, p.ID, next)
		forgetPatches(tx)
		p = next
		return nil
	})
	return p, err
}

// findAffected returns the revisions of a request that have open vulnerabilities. Those of a parent count, because
// its service may return to the source.
func (f *Feature) findAffected(
	ctx context.Context, r state.Reader, request *core.PatchRequest,
) ([]core.Revision, error) {
	names := servicesOf(r, request)
	var out []core.Revision
	for _, name := range names {
		if err := admission.CheckMayPatch(r, identity.CallerOf(ctx), name); err != nil {
			return nil, err
		}
		rev, err := replaceable(r, name)
		if err != nil {
			if len(request.Services) > 0 {
				return nil, err
			}
			continue
		}
		open := planning.Contents(r, &rev, rev.Spec.Artifact, f.Now()).Open
		if rev.Spec.Artifact.IsDerived() {
			open = append(open, planning.Contents(r, &rev, rev.Spec.Artifact.Origin(), f.Now()).Open...)
		}
		if request.Vulnerability != "" {
			open = slices.DeleteFunc(open, func(v core.Vulnerability) bool { return !v.IsCalled(request.Vulnerability) })
		}
		mayReturn := rev.Spec.Artifact.IsDerived() && request.Vulnerability == ""
		if len(open) > 0 || mayReturn {
			out = append(out, rev)
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	return nil, f.errNoneAffected(r, names, request.Vulnerability)
}

// servicesOf returns the services of a request, sorted.
func servicesOf(r state.Reader, request *core.PatchRequest) []string {
	names := ensembles.Members(r, request.Services)
	if len(names) == 0 {
		for name := range state.Services.All(r) {
			names = append(names, name)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// errNoneAffected agrees with the list of vulnerabilities, which also has those of warm revisions.
func (f *Feature) errNoneAffected(r state.Reader, services []string, vulnerability string) error {
	what := cmp.Or(vulnerability, "an open vulnerability")
	isWanted := func(v core.Vulnerability) bool { return vulnerability == "" || v.IsCalled(vulnerability) }
	for _, name := range services {
		svc, _ := state.Services.Get(r, name)
		warm, isWarm := state.Revisions.Get(r, core.RevisionID(name, svc.Previous))
		if isWarm && slices.ContainsFunc(planning.Contents(r, &warm, warm.Spec.Artifact, f.Now()).Open, isWanted) {
			return core.Errorf(core.CodeNotFound, "no revision that serves is known to have %s, but the warm revision "+
				"%d of %s has", what, warm.Number, name).WithHint("to stop it: instar service retire %s", name)
		}
	}
	return core.Errorf(core.CodeNotFound, "no service is known to have %s", what).
		WithHint("`%s` lists the known ones, and the services whose content is not known", core.Command("vulnerabilities"))
}

// replaceable is the revision that has the traffic of a service. While a rollout is under way, a patch waits for its
// end.
func replaceable(r state.Reader, service string) (core.Revision, error) {
	svc, _ := state.Services.Get(r, service)
	if rev, there := state.Revisions.Get(r, core.RevisionID(service, svc.Active)); there && !svc.Deleting {
		return rev, nil
	}
	return servingRevision(r, service)
}

// stepOf finds a newer artifact of a service. With derive, it may derive one even if the service does not declare that.
func (f *Feature) stepOf(
	ctx context.Context, r state.Reader, rev *core.Revision, p *core.Patch, derive bool,
) core.PatchStep {
	settings, _ := state.Patchings.Get(r, rev.Service)
	s := core.PatchStep{
		Service: rev.Service, Revision: rev.Number, Driver: rev.Spec.Compute.Driver, From: rev.Spec.Artifact,
		State: core.StepScanning, Derive: derive || settings.Spec.Derive,
	}
	if p.Auto {
		ctx = asReader(ctx, settings.Reader)
	}

	var reason string
	switch next, err := f.newer(ctx, rev, settings.Spec.Follow); {
	case err != nil:
		reason = err.Error()
	case next.Digest == s.From.Origin().Digest:
		reason = "no newer version at " + s.From.Source
		if settings.Spec.Follow == "" {
			reason += "; other versions count only with follow in the block patch"
		}
	case p.Auto && planning.WasTakenBack(r, rev.Service, next.Digest, f.Now()):
		reason = noteTakenBack
	default:
		s.To = next
		return s
	}

	now := f.situations(r)(&s)
	patch.Reject(&s, &now, p, reason)
	return s
}

const noteTakenBack = "the newest replacement has failed before, or was taken back"

// situations returns the input for the steps of a patch from a state.
func (f *Feature) situations(r state.Reader) func(*core.PatchStep) patch.Situation {
	return func(s *core.PatchStep) patch.Situation {
		out := patch.Situation{After: replicasOf(r, s.Service)}
		rev, _ := state.Revisions.Get(r, core.RevisionID(s.Service, s.Revision))
		if serving, err := servingRevision(r, s.Service); err == nil {
			out.Serves = serving.Spec.Artifact.Digest
		}
		if svc, exists := state.Services.Get(r, s.Service); exists {
			out.Busy = rebalance.ReasonNotToMove(r, &svc)
			if out.Serves == "" && out.Busy != "" && svc.Active == s.Revision {
				out.Serves = s.From.Digest // the rollout may still be rolled back
			}
		}
		if s.Rollout != "" {
			if rollout, ok := state.Rollouts.Get(r, s.Rollout); ok {
				out.Rollout, out.Outages = &rollout, len(planning.OutagesOf(r, s.Service, s.To.Digest))
			}
		}
		if p, is := state.Patchings.Get(r, s.Service); is {
			out.Spec = p.Spec
		}
		if s.State == core.StepScanning || s.State == core.StepReady {
			out.Was, out.Is = planning.Contents(r, &rev, s.From, f.Now()), planning.Contents(r, &rev, s.To, f.Now())
			if s.Derive {
				out.Derivation = f.derivationOf(r, &rev)
			}
		}
		return out
	}
}

// advanceServices begins the next steps of a patch, and handles those that have ended, in one transaction.
func (f *Feature) advanceServices(ctx context.Context, id string) (wake time.Time, err error) {
	meta := core.VerbPatchAdvance.By(patch.Principal, "")
	evidence := f.evidenceFor(ctx, id)
	situations := func(r state.Reader) func(*core.PatchStep) patch.Situation {
		return func(s *core.PatchStep) patch.Situation {
			now := f.situations(r)(s)
			now.Evidence = evidence[s.To.Digest]
			return now
		}
	}
	found := f.signaturesFor(ctx, id, situations(f.State.View()))

	_, err = f.Engine.Update(ctx, meta, func(tx *state.Tx) error {
		was, err := state.Patches.Find(tx, id)
		if err != nil {
			return err
		}
		next, begin, again := patch.Advance(was, situations(tx), f.Now())
		wake = again
		for _, i := range begin {
			if err := f.beginStep(ctx, tx, &next, &next.Steps[i], found); err != nil {
				return err
			}
		}
		if len(begin) > 0 &&
			!slices.ContainsFunc(begin, func(i int) bool { return next.Steps[i].State == core.StepRolling }) {
			next.Wave = was.Wave
		}
		for i := range next.Steps {
			if s := &next.Steps[i]; s.State != was.Steps[i].State {
				f.endStep(tx, &next, s)
			}
		}
		if !samePatch(&was, &next) {
			state.Patches.Put(tx, id, next)
		}
		return nil
	})
	return wake, err
}

// signaturesFor searches the signatures of the next replacements, before the transaction, which cannot wait for
// registries.
func (f *Feature) signaturesFor(
	ctx context.Context, id string, situations func(*core.PatchStep) patch.Situation,
) admission.Signatures {
	view := f.State.View()
	p, _ := state.Patches.Get(view, id)
	next, begin, _ := patch.Advance(p, situations, f.Now())
	all := admission.Signatures{}
	for _, i := range begin {
		s := &next.Steps[i]
		if rev, ok := state.Revisions.Get(view, core.RevisionID(s.Service, s.Revision)); ok {
			maps.Copy(all, f.signaturesOf(ctx, &rev, s.To))
		}
	}
	return all
}

// beginStep rolls out a replacement. If a policy refuses it, the step waits and is tried again.
func (f *Feature) beginStep(
	ctx context.Context, tx *state.Tx, p *core.Patch, s *core.PatchStep, found admission.Signatures,
) error {
	rev, err := state.Revisions.Find(tx, core.RevisionID(s.Service, s.Revision))
	if err != nil {
		return err
	}
	if now, err := servingRevision(tx, s.Service); err == nil && now.Spec.Artifact.Digest == s.From.Digest {
		rev, s.Revision = now, now.Number // another change of the service has kept the artifact
	}
	if p.Auto && planning.WasTakenBack(tx, s.Service, s.To.Digest, f.Now()) { // while the step has waited
		s.Wave, s.State, s.Note = 0, core.StepRefused, noteTakenBack
		return nil
	}
	reason := "patch " + p.ID
	if len(s.Fixes) > 0 {
		reason += " for " + english.Some(s.Fixes, 3)
	}
	rollout, err := f.replaceArtifact(ctx, tx, core.VerbPatchRollOut.By(patch.Principal, reason), &rev, s.To, found)
	switch {
	case admission.IsRefusal(err), core.CodeOf(err) == core.CodeConflict:
		s.Wave, s.Note = 0, "it waits: "+err.Error()
	case core.CodeOf(err) == core.CodeInvalid, core.CodeOf(err) == core.CodeUnsupported,
		core.CodeOf(err) == core.CodeTooLarge:
		s.Wave, s.State, s.Note = 0, core.StepRefused, err.Error()
	case err != nil:
		return err
	default:
		s.State, s.Rollout = core.StepRolling, rollout
		tx.Describe(core.VerbPatchRollOut, reason)
	}
	return nil
}

// endStep handles a step that has ended. After a good result it blocks the old artifact if no service needs it any
// more. After a failure it accepts the vulnerabilities of the old artifact for a while, unless it will be tried again.
func (f *Feature) endStep(tx *state.Tx, p *core.Patch, s *core.PatchStep) {
	now := f.Now().UTC().Round(0)
	switch {
	case s.State == core.StepPatched && s.Result == core.ResultGood:
		if len(s.Fixes) == 0 {
			return // it has returned to its source, and the derived artifact is as good
		}
		if isNeeded(tx, s.Driver, s.From.Digest) {
			return
		}
		compliance.BlockArtifact(tx, &core.BlockedArtifact{
			Driver: s.Driver, Digest: s.From.Digest, Source: s.From.Source, Vulnerabilities: s.Fixes, Since: now, By: p.By,
		})
		planning.EndWarmWith(tx, s.Driver, s.From.Digest)
	case s.State == core.StepFailed && !s.Retry:
		for _, id := range s.Fixes {
			if hasDecision(tx, id, s.Service, now) {
				continue
			}
			key := core.TriageID(id, s.Service, "")
			state.Triages.Put(tx, key, core.Triage{
				Format: core.Format, Vulnerability: id, Service: s.Service, Status: core.TriageAccepted,
				Reason: "patch " + p.ID + " has failed: " + s.Note,
				Until:  now.Add(acceptedFor), By: p.By, Since: now, Patch: p.ID,
			})
		}
	}
}

// isNeeded reports whether a service runs an artifact, or may have to return to it because its newest release is not
// known to be good.
func isNeeded(r state.Reader, driver string, digest core.Digest) bool {
	for name, svc := range state.Services.All(r) {
		revisions := []int{svc.Active}
		if newest, _ := state.Rollouts.Get(r, core.RolloutID(name, svc.Rollouts)); newest.Result() != core.ResultGood {
			revisions = append(revisions, undo.Goal(&newest))
		}

		for _, number := range revisions {
			rev, _ := state.Revisions.Get(r, core.RevisionID(name, number))
			if rev.Spec.Compute.Driver == driver && rev.Spec.Artifact.Digest == digest {
				return true
			}
		}
	}
	return false
}
