package deploy

import (
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/decide/patch"
	"github.com/instarhq/instar/core/deploy/planning"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

const patcher = patch.Principal

// asReader returns a context with which sources are read with the rights of the caller that has declared them.
func asReader(ctx context.Context, r core.SourceReader) context.Context {
	caller := identity.Caller{Principal: patcher, Role: core.AccessOperator, Via: r.Node}
	if r.Administrator {
		caller.Principal, caller.Role = "local:"+patcher, core.AccessAdmin
	}
	return identity.WithCaller(ctx, caller)
}

// Repave replaces the instances of a service that are older than its max_age, a few at a time. Each serves until its replacement does. Policies that
// refuse changes at this time refuse this, too. It returns the number of instances.
func (e *Engine) Repave(ctx context.Context, service string) (replaced int, err error) {
	meta := core.VerbInstanceRepave.By(patcher, "")
	_, err = e.Update(ctx, meta, func(tx *state.Tx) error {
		replaced = 0
		aging, is := planning.Aging(tx, service)
		if !is {
			return nil
		}
		ids, _ := patch.TooOld(&aging, e.now())
		if len(ids) == 0 {
			return nil
		}
		reason := patch.AgeReason(aging.Spec)
		tx.Describe(core.VerbInstanceRepave, reason)
		if err := e.AdmitRepeat(ctx, tx, core.VerbInstanceRepave.By(patcher, reason), service); err != nil {
			return err
		}
		for _, id := range ids {
			inst, _ := state.Instances.Get(tx, id)
			inst.Reason = reason
			state.Instances.Put(tx, id, inst)
		}
		replaced = len(ids)
		return nil
	})
	return replaced, err
}

// Renew rolls out a newer artifact of a service, and reports whether there is one.
func (e *Engine) Renew(ctx context.Context, service, reason string) (bool, error) {
	view := e.state.View()
	rev, err := servingRevision(view, service)
	if err != nil {
		return false, err
	}
	p, _ := state.Patchings.Get(view, service)
	next, err := e.newer(asReader(ctx, p.Reader), &rev, p.Spec.Follow)
	if err != nil || next.Digest == rev.Spec.Artifact.Digest || wasTakenBack(view, service, next.Digest) {
		return false, err
	}
	if is := planning.Contents(view, &rev, next, e.now()); is.Assessed { // without a scan, nothing speaks against it
		was := planning.Contents(view, &rev, rev.Spec.Artifact, e.now())
		if _, refusal := patch.Compare(&was, &is, ""); refusal != "" && len(is.Open) > len(was.Open) {
			return false, core.Errorf(core.CodeConflict, "%s", refusal)
		}
	}
	meta := core.Meta{Principal: patcher, Verb: "service.patch", Reason: reason}
	found := e.signaturesOf(ctx, &rev, next)
	_, err = e.Update(ctx, meta, func(tx *state.Tx) error {
		_, err := e.replaceArtifact(ctx, tx, meta, &rev, next, found)
		return err
	})
	return err == nil, err
}

// signaturesOf searches the signatures of an artifact that a revision will run.
func (e *Engine) signaturesOf(ctx context.Context, rev *core.Revision, next core.Artifact) Signatures {
	declared := core.Declared{Name: rev.Service, Spec: rev.Spec}
	declared.Spec.Artifact = next
	return e.FindSignatures(ctx, &core.Set{Services: []core.Declared{declared}})
}

// servingRevision returns the revision of a service that serves and is the desired one.
func servingRevision(r state.Reader, service string) (core.Revision, error) {
	svc, exists := state.Services.Get(r, service)
	switch {
	case !exists:
		return core.Revision{}, ErrNoService(service)
	case svc.Deleting, svc.Active == 0, svc.Active != svc.Revision:
		return core.Revision{}, core.Errorf(core.CodeConflict, "service %q is being changed", service).WithObject(core.KindService, service)
	}
	return state.Revisions.Find(r, core.RevisionID(service, svc.Active))
}

// newer pins the replacement for a revision's artifact: the latest version that the rule allows, or the current content
// of the same source.
func (e *Engine) newer(ctx context.Context, rev *core.Revision, follow string) (core.Artifact, error) {
	artifact := rev.Spec.Artifact
	switch {
	case artifact.Source == "":
		return artifact, core.Errorf(core.CodeUnsupported, "it has no artifact that could be newer")
	case artifact.Checksum != "":
		return artifact, core.Errorf(core.CodeUnsupported, "its artifact is declared with a checksum, which nothing newer has").
			WithHint("declare another version with its checksum, and apply that")
	}
	if follow != "" {
		source, err := e.newestVersion(ctx, rev, follow)
		if err != nil {
			return artifact, err
		}
		artifact.Source = source
	}
	artifact.Digest = ""
	pinned, err := e.resolver.Resolve(ctx, rev.Spec.Compute, artifact)
	if err == nil && pinned.Digest == "" {
		return pinned, core.Errorf(core.CodeInternal, "driver %s pinned artifact %q without a digest", rev.Spec.Compute.Driver, artifact.Source)
	}
	return pinned, err
}

// newestVersion returns the source of the newest version that a rule allows.
func (e *Engine) newestVersion(ctx context.Context, rev *core.Revision, follow string) (string, error) {
	source := rev.Spec.Artifact.Source
	rule, err := patch.ParseRule(follow)
	if err != nil {
		return "", err
	}
	lister, ok := e.resolver.(VersionLister)
	if !ok {
		return "", core.Errorf(core.CodeUnsupported, "this node cannot list versions")
	}
	tags, err := lister.Versions(ctx, rev.Spec.Compute, source)
	if err != nil {
		return "", err
	}
	newer := rule.Newer(patch.TagOf(source), tags)
	if len(newer) == 0 {
		return source, nil
	}
	return patch.WithTag(source, newer[0])
}

// VersionLister is a Resolver that can list the versions of an artifact.
type VersionLister interface {
	Versions(ctx context.Context, compute core.Compute, source string) ([]string, error)
}

// replaceArtifact rolls out a revision again with another artifact and no other change. It returns the rollout.
func (e *Engine) replaceArtifact(ctx context.Context, tx *state.Tx, meta core.Meta, rev *core.Revision, next core.Artifact, found Signatures) (string, error) {
	now, err := servingRevision(tx, rev.Service)
	if err != nil {
		return "", err
	}
	if now.Number != rev.Number {
		return "", core.Errorf(core.CodeConflict, "service %q has changed", rev.Service).WithObject(core.KindService, rev.Service)
	}
	svc, _ := state.Services.Get(tx, rev.Service)
	declared := core.Declared{Name: rev.Service, Count: svc.Count, KeepCount: true, Spec: now.Spec}
	declared.Spec.Artifact = next
	was, kept := PatchedVersion(tx, rev.Service)
	set := core.Set{Services: []core.Declared{declared}}
	applied, err := e.SubmitIn(ctx, tx, Change{Meta: meta, Set: set, Reason: meta.Reason, Derived: true, Signatures: found})
	if err != nil {
		return "", err
	}
	rollouts := slices.DeleteFunc(applied.Rollouts, func(id string) bool { return !strings.HasPrefix(id, rev.Service+"/") }) // others of its environment
	if len(rollouts) == 0 {
		return "", core.Errorf(core.CodeConflict, "service %q already has this artifact", rev.Service)
	}
	if p, is := state.Patchings.Get(tx, rev.Service); is && next.Source != now.Spec.Artifact.Source {
		p.Patched = &core.Patched{Declared: now.Spec.Artifact.Source, Source: next.Source}
		if kept {
			p.Patched.Declared = was.Declared
		}
		state.Patchings.Put(tx, rev.Service, p)
	}
	return rollouts[0], nil
}
