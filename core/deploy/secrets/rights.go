package secrets

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core/deploy/admission"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// maySet refuses a deployer a secret that other services than its own use, before or after the change. It is called
// before the value is compared with the current one, which would confirm a guess, and again in the transaction, because
// the first view may have been old.
func maySet(ctx context.Context, r state.Reader, name string, services []string) error {
	caller := identity.CallerOf(ctx)
	if caller.Role != core.AccessDeployer {
		return nil
	}
	s, exists := state.Secrets.Get(r, name)
	if !s.Removed.IsZero() {
		s, exists = core.Secret{}, false
	}
	all := slices.Concat(s.Services, services)
	// A secret that has lost its last service stays with the deployer that has chosen its services and set its values.
	isOwn := s.ServicesRole == core.AccessDeployer && s.ServicesBy == caller.Principal &&
		isSetOnlyBy(r, &s, caller.Principal)
	isForeign := exists && len(s.Services) == 0 && !isOwn
	if len(all) == 0 || isForeign {
		err := core.Errorf(core.CodeDenied, "%s may set only secrets of its services, and %q has no services",
			caller.Principal, name).WithObject(core.KindSecret, name)
		if isForeign {
			return err.WithHint("an operator can set its services")
		}
		return err.WithHint("name them: -service SERVICE")
	}
	for _, service := range all {
		if !admission.MayChangeOrOwns(r, caller, service) {
			return core.Errorf(core.CodeDenied, "%s may not set the secret %q, which is for the service %q",
				caller.Principal, name, service).
				WithObject(core.KindSecret, name).WithHint("an operator sets it")
		}
	}
	return nil
}

// mayRemove refuses a deployer to destroy a secret that it may not set, or that has a value from another caller.
func mayRemove(ctx context.Context, r state.Reader, s *core.Secret) error {
	caller := identity.CallerOf(ctx)
	isForeign := func(service string) bool { return !admission.MayChangeOrOwns(r, caller, service) }
	if caller.Role != core.AccessDeployer ||
		isSetOnlyBy(r, s, caller.Principal) && !slices.ContainsFunc(s.Services, isForeign) {
		return nil
	}
	return core.Errorf(core.CodeDenied,
		"%s may not remove the secret %q, but only those that it has set for its own services", caller.Principal, s.Name).
		WithObject(core.KindSecret, s.Name).WithHint("an operator removes it")
}

// isSetOnlyBy reports whether a principal has set all values of a secret, and no Git source uses it.
func isSetOnlyBy(r state.Reader, s *core.Secret, principal string) bool {
	for _, value := range state.SecretValues.Prefix(r, s.Name+"/") {
		if value.Destroyed.IsZero() && value.By != principal {
			return false
		}
	}
	return s.Value != 0 && len(SecretSources(r, s.Name)) == 0
}
