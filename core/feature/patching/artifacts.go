package patching

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// asReader returns a context with which sources are read with the rights of the caller that has declared them.
func asReader(ctx context.Context, r core.SourceReader) context.Context {
	caller := identity.Caller{Principal: patch.Principal, Role: core.AccessOperator, Via: r.Node}
	if r.Administrator {
		caller.Principal, caller.Role = "local:"+patch.Principal, core.AccessAdmin
	}
	return identity.WithCaller(ctx, caller)
}

// signaturesOf searches the signatures of an artifact that a revision will run.
func (f *Feature) signaturesOf(ctx context.Context, rev *core.Revision, next core.Artifact) admission.Signatures {
	declared := core.Declared{Name: rev.Service, Spec: rev.Spec}
	declared.Spec.Artifact = next
	return f.Engine.FindSignatures(ctx, &core.Set{Services: []core.Declared{declared}})
}

// servingRevision returns the revision of a service that serves and is the desired one.
func servingRevision(r state.Reader, service string) (core.Revision, error) {
	svc, exists := state.Services.Get(r, service)
	switch {
	case !exists:
		return core.Revision{}, state.ErrNoService(service)
	case svc.Deleting, svc.Active == 0, svc.Active != svc.Revision:
		return core.Revision{}, core.Errorf(core.CodeConflict, "service %q is being changed", service).
			WithObject(core.KindService, service)
	}
	return state.Revisions.Find(r, core.RevisionID(service, svc.Active))
}

// newer pins the replacement for a revision's artifact: the latest version that the rule allows, or the current content
// of the same source.
func (f *Feature) newer(ctx context.Context, rev *core.Revision, follow string) (core.Artifact, error) {
	pinned, err := f.askSource(ctx, rev, follow)
	if err != nil {
		return pinned, err
	}
	return pinned, f.checkVolumes(ctx, rev, pinned)
}

// askSource is the part of newer whose answer is the same for all services with one source.
func (f *Feature) askSource(ctx context.Context, rev *core.Revision, follow string) (core.Artifact, error) {
	artifact := rev.Spec.Artifact.Origin()
	if lack := patch.CheckSource(artifact); lack != nil {
		return artifact, lack
	}
	if follow != "" {
		source, err := f.newestVersion(ctx, rev, follow)
		if err != nil {
			return artifact, err
		}
		artifact.Source = source
	}
	artifact.Digest = ""
	pinned, err := f.Artifacts.Resolve(ctx, rev.Spec.Compute, artifact)
	if err != nil {
		return pinned, err
	}
	if pinned.Digest == "" {
		return pinned, core.Errorf(core.CodeInternal, "driver %s pinned artifact %q without a digest",
			rev.Spec.Compute.Driver, artifact.Source)
	}
	return pinned, nil
}

// checkVolumes refuses an artifact that keeps its data at another path than the volumes of a revision.
func (f *Feature) checkVolumes(ctx context.Context, rev *core.Revision, artifact core.Artifact) error {
	next := core.Declared{Name: rev.Service, Spec: rev.Spec}
	next.Spec.Artifact = artifact
	return f.Engine.CheckMovedVolume(ctx, &next)
}

// newestVersion returns the source of the newest version that a rule allows.
func (f *Feature) newestVersion(ctx context.Context, rev *core.Revision, follow string) (string, error) {
	source := rev.Spec.Artifact.Source
	rule, err := patch.ParseRule(follow)
	if err != nil {
		return "", err
	}
	tags, err := f.Artifacts.Versions(ctx, rev.Spec.Compute, source)
	if err != nil {
		return "", err
	}
	newer := rule.Newer(patch.TagOf(source), tags)
	if len(newer) == 0 {
		return source, nil
	}
	return patch.WithTag(source, newer[0])
}

// replaceArtifact rolls out a revision again with another artifact and no other change. It returns the rollout.
func (f *Feature) replaceArtifact(
	ctx context.Context, tx *state.Tx, meta core.Meta, rev *core.Revision, next core.Artifact, found admission.Signatures,
) (string, error) {
	now, err := servingRevision(tx, rev.Service)
	if err != nil {
		return "", err
	}
	if now.Number != rev.Number {
		return "", core.Errorf(core.CodeConflict, "service %q has changed", rev.Service).
			WithObject(core.KindService, rev.Service)
	}
	svc, _ := state.Services.Get(tx, rev.Service)
	declared := core.Declared{Name: rev.Service, Count: svc.Count, KeepCount: true, Spec: now.Spec}
	declared.Spec.Artifact = next
	was, kept := state.PatchedVersion(tx, rev.Service)
	set := core.Set{Services: []core.Declared{declared}}
	change := deploy.Change{Meta: meta, Set: set, Reason: meta.Reason, Derived: true, Signatures: found}
	if meta.Verb == string(core.VerbServicePatch) { // a patch has a verb of its own
		change.Request.Action = core.RolloutForRenewal
	}
	applied, err := f.Engine.SubmitIn(ctx, tx, change)
	if err != nil {
		return "", err
	}
	// others of its environment
	rollouts := slices.DeleteFunc(applied.Rollouts, func(id string) bool {
		return !strings.HasPrefix(id, rev.Service+"/")
	})
	if len(rollouts) == 0 {
		return "", core.Errorf(core.CodeConflict, "service %q already has this artifact", rev.Service)
	}
	if p, is := state.Patchings.Get(tx, rev.Service); is && next.Source != now.Spec.Artifact.Source {
		p.Patched = &core.Patched{Declared: now.Spec.Artifact.Source, Source: next.Source}
		if kept {
			p.Patched.Declared, p.Patched.Previous = was.Declared, was.Source
		}
		state.Patchings.Put(tx, rev.Service, p)
	}
	return rollouts[0], nil
}

// dueRetry returns the id of a service's newest rollout if that has met an outage, and may be repeated now.
func dueRetry(r state.Reader, service string, now time.Time) string {
	svc, _ := state.Services.Get(r, service)
	newest, _ := state.Rollouts.Get(r, core.RolloutID(service, svc.Rollouts))
	if !newest.HasMetOutage() || now.Before(newest.EndedAt.Add(patch.RetryAfter)) {
		return ""
	}
	return newest.ID()
}
