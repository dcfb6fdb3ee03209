// Package rights has rules about what a limited token may declare (I12).
package rights

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// WithMembers returns a context whose caller's token covers the members of the ensembles that it names: those that
// exist, and the declared ones whose names bring nothing with them.
func WithMembers(ctx context.Context, current *state.State, declared ...core.Declared) context.Context {
	caller := identity.CallerOf(ctx)
	if !caller.IsLimited() || current == nil {
		return ctx
	}

	claimed := map[string]string{}
	for _, d := range declared {
		if slices.Contains(d.Spec.Ensemble.Members(), d.Name) {
			claimed[d.Name] = d.Spec.Ensemble.Name
		}
	}

	caller.DeclaredName = func(service string) string {
		v := current.View()
		if ensemble := claimed[service]; ensemble != "" && whyTaken(v, caller, ensemble, service) == "" {
			return ensemble
		}
		return state.DeclaredName(v, service)
	}
	return identity.WithCaller(ctx, caller)
}

// CheckName refuses a service that a caller may not declare. The name of an ensemble covers only its members.
func CheckName(r state.Reader, caller identity.Caller, d *core.Declared) error {
	caller.DeclaredName = nil
	refusal, e := caller.CheckScope(d.Name), d.Spec.Ensemble
	if !slices.Contains(e.Members(), d.Name) {
		return refusal
	}

	isMember := state.EnsembleOf(r, d.Name) != nil
	if isMember && refusal == nil {
		return nil
	}
	if err := caller.CheckScope(e.Name); err != nil || isMember || refusal == nil {
		return err
	}

	if why := whyTaken(r, caller, e.Name, d.Name); why != "" {
		return core.Errorf(core.CodeDenied, "%s may not make %q a member of %s: %s", caller.Principal, d.Name, e.Name, why).
			WithObject(core.KindService, d.Name).
			WithHint("after an operator or an administrator has applied the ensemble once, your token can, too")
	}
	return nil
}

// whyTaken says what a caller would gain with the name of a new member; empty: nothing.
func whyTaken(r state.Reader, caller identity.Caller, ensemble, member string) string {
	if state.Services.Seq(r, member) != 0 {
		return "a service has that name"
	}
	if caller.LimitReads {
		return "it could read the output of an earlier service with that name"
	}

	for id, vol := range state.Volumes.By(r, state.ByService, member) {
		if vol.Exists() {
			return "it would get the volume " + id
		}
	}
	for id := range state.VolumeSnapshots.By(r, state.ByService, member) {
		return "it would get the snapshot " + id
	}
	return whyGranted(r, ensemble, member)
}

// whyGranted names something that is meant for a service with the name of a member, and not for its ensemble.
func whyGranted(r state.Reader, ensemble, member string) string {
	isForeign := func(services ...string) bool {
		named := identity.Caller{Services: services}
		return named.HasService(member) && !named.HasService(ensemble)
	}

	for name, secret := range state.Secrets.All(r) {
		if secret.Removed.IsZero() && isForeign(secret.Services...) {
			return "it would get the secret " + name
		}
	}
	for _, revision := range state.Revisions.All(r) {
		if isForeign(revision.Spec.AllowFrom...) || isForeign(state.Needs(&revision.Spec)...) {
			return "service " + revision.Service + " trusts that name"
		}
	}
	for _, e := range state.Exceptions.All(r) {
		if isForeign(e.Service) {
			return "it would get an exception from the policy " + e.Policy
		}
	}
	for _, t := range state.Triages.All(r) {
		if isForeign(t.Service) {
			return "it would get a decision about a vulnerability"
		}
	}

	for _, t := range state.Tokens.All(r) {
		if isForeign(t.Services...) {
			return "another token has that name"
		}
	}
	for name, source := range state.Sources.All(r) {
		if isForeign(source.Spec.Services...) {
			return "source " + name + " has that name"
		}
	}
	return ""
}
