package admission

import (
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// A copy inherits the secrets of its original, and calls the same services outside. These rules hold for as long as it
// exists.

// copyOf returns the copy of an environment that has a service, and the service of which that is a copy. original is
// empty for a service that was added to the copy later; ok is false if the service belongs to no copy.
func copyOf(r state.Reader, service string) (is core.Environment, original string, ok bool) {
	for name, is := range state.Environments.All(r) {
		if is.CopyOf == "" || !slices.Contains(is.Services, service) && !slices.Contains(is.Own, service) {
			continue
		}
		if original, isCopied := strings.CutPrefix(service, name+"-"); isCopied {
			return is, original, true
		}
		return is, "", true
	}
	return is, "", false
}

// isCopy reports whether a service belongs to a copy of an environment.
func isCopy(r state.Reader, service string) bool {
	_, _, ok := copyOf(r, service)
	return ok
}

// originalsOf returns the service of which a service is a copy, the one of which that is a copy, and so on.
func originalsOf(r state.Reader, service string) (originals []string) {
	for {
		_, service, _ = copyOf(r, service)
		if service == "" {
			return originals
		}
		originals = append(originals, service)
	}
}

// MayChangeOrOwns reports whether a caller may change a service, or the one of which it is a copy. So a copy never
// keeps the owner of a secret from changing that secret, or from removing the copy.
func MayChangeOrOwns(r state.Reader, caller identity.Caller, service string) bool {
	if caller.MayChange(service) {
		return true
	}
	is, original, _ := copyOf(r, service)
	source, _ := state.Environments.Get(r, is.CopyOf)
	isCopied := slices.Contains(source.Services, original) || slices.Contains(is.Own, service)
	return original != "" && isCopied && MayChangeOrOwns(r, caller, original)
}

// inheritedSecrets returns the secrets of a spec that are also for the service original.
func inheritedSecrets(r state.Reader, s *core.Spec, original string) (names []string) {
	for _, pin := range s.Secrets {
		if secret, _ := state.Secrets.Get(r, pin.Name); slices.Contains(secret.Services, original) {
			names = append(names, pin.Name)
		}
	}
	return names
}

// checkCopies refuses new revisions of a copy's service that would get secrets of an original which the caller may not
// change (I12), or would run tasks against state outside the copy (I11).
func checkCopies(r state.Reader, p *Proposal) error {
	caller := p.Requester.caller
	for s := range p.changes {
		if s.Action == core.ActionScale || p.Kind == KindRollback {
			continue
		}
		is, _, ok := copyOf(r, s.Name)
		if !ok {
			continue
		}
		for _, original := range originalsOf(r, s.Name) {
			secrets := inheritedSecrets(r, s.Spec, original)
			if len(secrets) > 0 && s.Action != core.ActionReturn && caller.Role == core.AccessDeployer &&
				!MayChangeOrOwns(r, caller, original) {
				return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose secret %q its copy %q would get",
					caller.Principal, original, secrets[0], s.Name).WithObject(core.KindService, s.Name).
					WithHint("use a secret of the copy instead: instar secret set %s-%s -service %s", is.Name, secrets[0], s.Name)
			}
		}
	}
	return checkTasksOfCopies(r, p)
}

// MayDetach refuses a deployer to take a service out of its copy while it has secrets of an original that the deployer
// may not change. checkCopies would not see it afterwards.
func MayDetach(r state.Reader, caller identity.Caller, service string) error {
	for _, original := range originalsOf(r, service) {
		if secrets := secretsOfBoth(r, service, original); len(secrets) > 0 && caller.Role == core.AccessDeployer &&
			!caller.MayChange(original) {
			return core.Errorf(core.CodeDenied, "%s may not change the service %q, whose secret %q the service %q would keep",
				caller.Principal, original, secrets[0].Name, service).WithObject(core.KindService, service).
				WithHint("delete the service, or remove the copy with -services")
		}
	}
	return nil
}

// secretsOfBoth returns the secrets that are for two services.
func secretsOfBoth(r state.Reader, a, b string) (secrets []core.Secret) {
	for _, secret := range state.Secrets.All(r) {
		if secret.Removed.IsZero() && slices.Contains(secret.Services, a) && slices.Contains(secret.Services, b) {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// RevokeInherited takes the secrets of its originals from a deleted service of a copy, so that a new service with its
// name gets none.
func RevokeInherited(tx *state.Tx, service string) {
	for _, original := range originalsOf(tx, service) {
		for _, secret := range secretsOfBoth(tx, service, original) {
			secret.Services = slices.DeleteFunc(slices.Clone(secret.Services), func(s string) bool { return s == service })
			state.Secrets.Put(tx, secret.Name, secret)
		}
	}
}
