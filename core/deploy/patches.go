package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/compliance"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

const (
	// patchesAtOnce is the default number of services that a patch rolls out at a time.
	patchesAtOnce = 8
	// acceptedFor is the time for which the vulnerabilities of a service are accepted after a failed patch. Then an
	// operator must decide.
	acceptedFor = 7 * 24 * time.Hour
	// keptPatches is the number of finished patches in the store. The log has all.
	keptPatches = 100
	// lookups is the number of parallel requests to sources.
	lookups = 8
)

// StartPatch finds newer artifacts of services, and begins a patch with them. The next step scans them.
func (e *Engine) StartPatch(ctx context.Context, meta core.Meta, request core.PatchRequest) (core.Patch, error) {
	if request.AllNodes || len(request.Nodes) > 0 {
		if err := mayPatchNodes(ctx); err != nil {
			return core.Patch{}, err
		}
	}
	if c := identity.CallerOf(ctx); c.Role == core.AccessDeployer && len(request.Services) == 0 {
		return core.Patch{}, core.Errorf(core.CodeDenied, "%s may not patch all services", c.Principal).WithHint("name services of your token")
	}
	for _, service := range request.Services {
		if err := identity.CallerOf(ctx).CheckScope(service); err != nil {
			return core.Patch{}, err
		}
	}
	if request.AllNodes || len(request.Nodes) > 0 {
		return e.startNodes(ctx, meta, &request)
	}
	view := e.state.View()
	if err := state.CheckLevel(view, "a patch", core.LevelApplications); err != nil {
		return core.Patch{}, err
	}
	if err := state.CheckNotFrozen(view); err != nil {
		return core.Patch{}, err
	}
	revisions, err := e.findAffected(ctx, view, &request)
	if err != nil {
		return core.Patch{}, err
	}
	p := core.Patch{
		Format: core.Format, ID: uuid.NewString()[:8], Vulnerability: request.Vulnerability, State: core.PatchPlanned, By: meta.Principal, Reason: meta.Reason,
		Started: e.now().UTC().Round(0), AtOnce: cmp.Or(request.AtOnce, patchesAtOnce), AnyTime: request.AnyTime, Auto: meta.Principal == patcher, Steps: make([]core.PatchStep, len(revisions)),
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
			p.Steps[i] = e.stepOf(ctx, view, &revisions[i], p.Auto)
		})
	}
	group.Wait()
	if !slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool { return !s.State.Over() }) {
		p.State, p.Ended = core.PatchDone, p.Started
		if p.Auto {
			return p, nil // automatic patching repeats the search, so there is nothing to store
		}
	}
	_, err = e.state.Update(ctx, meta, func(tx *state.Tx) error {
		if state.Patches.Seq(tx, p.ID) != 0 {
			return core.Errorf(core.CodeUnavailable, "the id %s is taken: try again", p.ID)
		}
		next, _, _ := patch.Advance(p, e.situations(tx), e.now())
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

// findAffected returns the revisions of a request that have open vulnerabilities.
func (e *Engine) findAffected(ctx context.Context, r state.Reader, request *core.PatchRequest) ([]core.Revision, error) {
	names := slices.Compact(slices.Sorted(slices.Values(request.Services)))
	if len(names) == 0 {
		for name := range state.Services.All(r) {
			names = append(names, name)
		}
		slices.Sort(names)
	}
	var out []core.Revision
	for _, name := range names {
		if err := CheckMayPatch(r, identity.CallerOf(ctx), name); err != nil {
			return nil, err
		}
		rev, err := replaceable(r, name)
		if err != nil {
			if len(request.Services) > 0 {
				return nil, err
			}
			continue
		}
		open := planning.Contents(r, &rev, rev.Spec.Artifact, e.now()).Open
		if request.Vulnerability != "" {
			open = slices.DeleteFunc(open, func(v core.Vulnerability) bool { return !v.IsCalled(request.Vulnerability) })
		}
		if len(open) > 0 {
			out = append(out, rev)
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	what := "an open vulnerability"
	if request.Vulnerability != "" {
		what = request.Vulnerability
	}
	return nil, core.Errorf(core.CodeNotFound, "no service is known to have %s", what).
		WithHint("`instar vulnerabilities` lists the known ones, with their age")
}

// replaceable is the revision that has the traffic of a service. While a rollout is under way, a patch waits for its end.
func replaceable(r state.Reader, service string) (core.Revision, error) {
	svc, _ := state.Services.Get(r, service)
	if rev, there := state.Revisions.Get(r, core.RevisionID(service, svc.Active)); there && !svc.Deleting {
		return rev, nil
	}
	return servingRevision(r, service)
}

// stepOf finds a newer artifact of a service.
func (e *Engine) stepOf(ctx context.Context, r state.Reader, rev *core.Revision, auto bool) core.PatchStep {
	s := core.PatchStep{Service: rev.Service, Revision: rev.Number, Driver: rev.Spec.Compute.Driver, From: rev.Spec.Artifact, State: core.StepRefused}
	p, _ := state.Patchings.Get(r, rev.Service)
	if auto {
		ctx = asReader(ctx, p.Reader)
	}
	next, err := e.newer(ctx, rev, p.Spec.Follow)
	switch {
	case err != nil:
		s.Note = err.Error()
	case next.Digest == rev.Spec.Artifact.Digest:
		s.Note = "no newer version at " + rev.Spec.Artifact.Source
	case auto && wasTakenBack(r, rev.Service, next.Digest):
		s.Note = noteTakenBack
	default:
		s.To, s.State = next, core.StepScanning
	}
	return s
}

const noteTakenBack = "the newest replacement has failed before, or was taken back"

// wasTakenBack reports whether automatic patches must leave an artifact alone, because a service has had it and has gone back.
func wasTakenBack(r state.Reader, service string, digest core.Digest) bool {
	return hasFailed(r, service, digest) || hasReturnedFrom(r, service, digest)
}

// hasReturnedFrom reports whether a service has got an artifact after its current one. It then has returned to the current one, in whichever
// way: a rollback, an abort, a checkpoint, or an apply of the earlier declaration.
func hasReturnedFrom(r state.Reader, service string, digest core.Digest) bool {
	svc, _ := state.Services.Get(r, service)
	current, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Active))
	hadCurrent := false
	for number := 1; number <= svc.Revisions; number++ {
		rev, _ := state.Revisions.Get(r, core.RevisionID(service, number))
		if rev.Spec.Artifact.Digest == digest {
			return hadCurrent
		}
		hadCurrent = hadCurrent || rev.Spec.Artifact.Digest == current.Spec.Artifact.Digest
	}
	return false
}

// hasFailed reports whether a service was rolled back from an artifact, automatically or by an operator.
func hasFailed(r state.Reader, service string, digest core.Digest) bool {
	for _, p := range state.Patches.All(r) {
		if slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool {
			return s.Service == service && s.State == core.StepFailed && s.To.Digest == digest
		}) {
			return true
		}
	}
	for _, rollout := range state.Rollouts.By(r, state.ByService, service) {
		left := 0
		switch {
		case rollout.Kind == core.RolloutRollback:
			left = rollout.From
		case rollout.Phase == core.RolloutRolledBack, rollout.Phase == core.RolloutFailed:
			left = rollout.To
		}
		if rev, ok := state.Revisions.Get(r, core.RevisionID(service, left)); ok && rev.Spec.Artifact.Digest == digest {
			return true
		}
	}
	return false
}

// situations returns the input for the steps of a patch from a state.
func (e *Engine) situations(r state.Reader) func(*core.PatchStep) patch.Situation {
	return func(s *core.PatchStep) patch.Situation {
		var out patch.Situation
		rev, _ := state.Revisions.Get(r, core.RevisionID(s.Service, s.Revision))
		if serving, err := servingRevision(r, s.Service); err == nil {
			out.Serves = serving.Spec.Artifact.Digest
		}
		if svc, exists := state.Services.Get(r, s.Service); exists {
			if out.Busy = ReasonNotToMove(r, &svc); out.Serves == "" && out.Busy != "" && svc.Active == s.Revision {
				out.Serves = s.From.Digest // the rollout may still be rolled back
			}
		}
		if s.Rollout != "" {
			if rollout, ok := state.Rollouts.Get(r, s.Rollout); ok {
				out.Rollout = &rollout
			}
		}
		if p, is := state.Patchings.Get(r, s.Service); is {
			out.Spec = p.Spec
		}
		if s.State == core.StepScanning || s.State == core.StepReady {
			out.Was, out.Is = planning.Contents(r, &rev, s.From, e.now()), planning.Contents(r, &rev, s.To, e.now())
		}
		return out
	}
}

// AdvancePatch begins the next steps of a patch, and handles those that have ended, in one transaction. It returns when to call it again; zero: when the
// state changes.
func (e *Engine) AdvancePatch(ctx context.Context, id string) (wake time.Time, err error) {
	if p, _ := state.Patches.Get(e.state.View(), id); len(p.Nodes) > 0 {
		return e.advanceNodes(ctx, id)
	}
	meta := core.Meta{Principal: patcher, Verb: "patch.advance"}
	found := e.signaturesFor(ctx, id)
	_, err = e.state.Update(ctx, meta, func(tx *state.Tx) error {
		was, err := state.Patches.Find(tx, id)
		if err != nil {
			return err
		}
		if err := state.CheckNotFrozen(tx); err != nil {
			return err
		}
		next, begin, again := patch.Advance(was, e.situations(tx), e.now())
		wake = again
		for _, i := range begin {
			if err := e.beginStep(ctx, tx, &next, &next.Steps[i], found); err != nil {
				return err
			}
		}
		if len(begin) > 0 && !slices.ContainsFunc(begin, func(i int) bool { return next.Steps[i].State == core.StepRolling }) {
			next.Wave = was.Wave
		}
		for i := range next.Steps {
			if s := &next.Steps[i]; s.State != was.Steps[i].State {
				e.endStep(tx, &next, s)
			}
		}
		if !samePatch(&was, &next) {
			state.Patches.Put(tx, id, next)
		}
		return nil
	})
	return wake, err
}

// signaturesFor searches the signatures of the next replacements, before the transaction, which cannot wait for registries.
func (e *Engine) signaturesFor(ctx context.Context, id string) Signatures {
	view := e.state.View()
	p, _ := state.Patches.Get(view, id)
	next, begin, _ := patch.Advance(p, e.situations(view), e.now())
	all := Signatures{}
	for _, i := range begin {
		s := &next.Steps[i]
		if rev, ok := state.Revisions.Get(view, core.RevisionID(s.Service, s.Revision)); ok {
			maps.Copy(all, e.signaturesOf(ctx, &rev, s.To))
		}
	}
	return all
}

func samePatch(a, b *core.Patch) bool {
	sameOptions := a.AnyTime == b.AnyTime && a.Interrupt == b.Interrupt && a.AtOnce == b.AtOnce
	return sameOptions && a.State == b.State && a.Wave == b.Wave && slices.EqualFunc(a.Steps, b.Steps, func(x, y core.PatchStep) bool {
		return x.State == y.State && x.Note == y.Note && x.Rollout == y.Rollout && x.Wave == y.Wave && slices.Equal(x.Fixes, y.Fixes)
	}) && slices.EqualFunc(a.Nodes, b.Nodes, func(x, y core.PatchNode) bool {
		return x.State == y.State && x.Note == y.Note && x.Drained == y.Drained && slices.Equal(x.Left, y.Left)
	})
}

// beginStep rolls out a replacement. If a policy refuses it, the step waits and is tried again.
func (e *Engine) beginStep(ctx context.Context, tx *state.Tx, p *core.Patch, s *core.PatchStep, found Signatures) error {
	rev, err := state.Revisions.Find(tx, core.RevisionID(s.Service, s.Revision))
	if err != nil {
		return err
	}
	if now, err := servingRevision(tx, s.Service); err == nil && now.Spec.Artifact.Digest == s.From.Digest {
		rev, s.Revision = now, now.Number // another change of the service has kept the artifact
	}
	if p.Auto && wasTakenBack(tx, s.Service, s.To.Digest) { // while the step has waited
		s.Wave, s.State, s.Note = 0, core.StepRefused, noteTakenBack
		return nil
	}
	reason := "patch " + p.ID
	if len(s.Fixes) > 0 {
		reason += " for " + listSome(s.Fixes)
	}
	rollout, err := e.replaceArtifact(ctx, tx, core.VerbPatchRollOut.By(patcher, reason), &rev, s.To, found)
	switch {
	case IsRefusal(err), core.CodeOf(err) == core.CodeConflict:
		s.Wave, s.Note = 0, "it waits: "+err.Error()
	case core.CodeOf(err) == core.CodeInvalid, core.CodeOf(err) == core.CodeUnsupported, core.CodeOf(err) == core.CodeTooLarge:
		s.Wave, s.State, s.Note = 0, core.StepRefused, err.Error()
	case err != nil:
		return err
	default:
		s.State, s.Rollout = core.StepRolling, rollout
		tx.Describe("patch.roll_out", reason)
	}
	return nil
}

// listSome returns a text such as "a, b, c and 4 more".
func listSome(names []string) string {
	const most = 3
	if len(names) <= most {
		return fmt.Sprint(names[0]) + joined(names[1:])
	}
	return names[0] + joined(names[1:most]) + fmt.Sprintf(" and %d more", len(names)-most)
}

func joined(names []string) (out string) {
	for _, n := range names {
		out += ", " + n
	}
	return out
}

// endStep handles a step that has ended. After a success it blocks the old artifact if no service uses it any more. After a failure it accepts the
// vulnerabilities of the old artifact for a while.
func (e *Engine) endStep(tx *state.Tx, p *core.Patch, s *core.PatchStep) {
	now := e.now().UTC().Round(0)
	switch s.State {
	case core.StepPatched:
		for name, svc := range state.Services.All(tx) {
			rev, _ := state.Revisions.Get(tx, core.RevisionID(name, svc.Active))
			if rev.Spec.Compute.Driver == s.Driver && rev.Spec.Artifact.Digest == s.From.Digest {
				return
			}
		}
		compliance.BlockArtifact(tx, &core.BlockedArtifact{Driver: s.Driver, Digest: s.From.Digest, Source: s.From.Source, Vulnerabilities: s.Fixes, Since: now, By: p.By})
	case core.StepFailed:
		for _, id := range s.Fixes {
			if hasDecision(tx, id, s.Service, now) {
				continue
			}
			key := core.TriageID(id, s.Service, "")
			state.Triages.Put(tx, key, core.Triage{
				Format: core.Format, Vulnerability: id, Service: s.Service, Status: core.TriageAccepted, Reason: "patch " + p.ID + " has failed: " + s.Note,
				Until: now.Add(acceptedFor), By: p.By, Since: now, Patch: p.ID,
			})
		}
	}
}

// RunPatch rolls out a planned patch, or changes the options of a running one.
func (e *Engine) RunPatch(ctx context.Context, meta core.Meta, id string, options core.PatchOptions) (core.Patch, error) {
	if err := mayChangePatch(ctx, e.state.View(), id); err != nil {
		return core.Patch{}, err
	}
	return e.changePatch(ctx, meta, id, func(tx *state.Tx, p *core.Patch) error {
		if p.State.Over() {
			return core.Errorf(core.CodeConflict, "patch %s has ended: %s", id, p.State).WithObject(core.KindPatch, id).WithHint("plan a new one: `instar patch plan`")
		}
		for i := range p.Steps {
			if err := CheckMayPatch(tx, identity.CallerOf(ctx), p.Steps[i].Service); err != nil {
				return err
			}
		}
		p.State, p.AnyTime = core.PatchRunning, p.AnyTime || options.AnyTime
		if len(p.Nodes) > 0 {
			p.Interrupt = p.Interrupt || options.Interrupt
		} else {
			p.AtOnce = cmp.Or(options.AtOnce, p.AtOnce)
		}
		return nil
	})
}

// CancelPatch prevents further steps. Rollouts in progress continue, and `instar rollout abort` aborts them. A running command of a node continues, too.
func (e *Engine) CancelPatch(ctx context.Context, meta core.Meta, id string) (core.Patch, error) {
	if err := mayChangePatch(ctx, e.state.View(), id); err != nil {
		return core.Patch{}, err
	}
	return e.changePatch(ctx, meta, id, func(tx *state.Tx, p *core.Patch) error {
		e.executeOrders(tx, p, patch.CancelNodes(p, meta.Principal, e.now()))
		for i := range p.Steps {
			if s := &p.Steps[i]; s.State == core.StepReady || s.State == core.StepScanning {
				s.State, s.Note = core.StepSkipped, "cancelled by "+meta.Principal
			}
		}
		if p.State != core.PatchDone && !slices.ContainsFunc(p.Steps, func(s core.PatchStep) bool { return !s.State.Over() }) &&
			!slices.ContainsFunc(p.Nodes, func(n core.PatchNode) bool { return !n.State.Over() }) {
			p.State, p.Ended = core.PatchCancelled, e.now().UTC().Round(0)
		}
		return nil
	})
}

func (e *Engine) changePatch(ctx context.Context, meta core.Meta, id string, change func(*state.Tx, *core.Patch) error) (p core.Patch, err error) {
	_, err = e.state.Update(ctx, meta, func(tx *state.Tx) error {
		var ok bool
		if p, ok = state.Patches.Get(tx, id); !ok {
			return core.Errorf(core.CodeNotFound, "no patch %q", id).WithObject(core.KindPatch, id).WithHint("`instar patch list` lists the patches")
		}
		was := p
		p.Steps, p.Nodes = slices.Clone(p.Steps), slices.Clone(p.Nodes)
		if err := change(tx, &p); err != nil || samePatch(&was, &p) {
			return err
		}
		state.Patches.Put(tx, id, p)
		return nil
	})
	return p, err
}

// forgetPatches deletes the oldest finished patches.
func forgetPatches(tx *state.Tx) {
	var over []core.Patch
	for _, p := range state.Patches.All(tx) {
		if p.State.Over() {
			over = append(over, p)
		}
	}
	if len(over) <= keptPatches {
		return
	}
	slices.SortFunc(over, func(a, b core.Patch) int { return a.Started.Compare(b.Started) })
	for i := range over[:len(over)-keptPatches] {
		state.Patches.Delete(tx, over[i].ID)
	}
}

// mayPatchNodes refuses a deployer the patching of machines, because other services run on them, too.
func mayPatchNodes(ctx context.Context) error {
	if c := identity.CallerOf(ctx); c.Role == core.AccessDeployer {
		return core.Errorf(core.CodeDenied, "%s may not bring nodes up to date", c.Principal).WithHint("operators and administrators may")
	}
	return nil
}

// mayChangePatch refuses a deployer a patch of nodes or of services outside its token.
func mayChangePatch(ctx context.Context, r state.Reader, id string) error {
	p, _ := state.Patches.Get(r, id)
	if len(p.Nodes) > 0 {
		return mayPatchNodes(ctx)
	}
	for _, s := range p.Steps {
		if err := identity.CallerOf(ctx).CheckScope(s.Service); err != nil {
			return err
		}
	}
	return nil
}
