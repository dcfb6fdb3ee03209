package secrets

import (
	"context"
	"slices"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// A value of a secret goes only to services that the caller has named, or that the caller itself, an operator or an
// administrator has chosen before. Otherwise a deployer could create a secret for its own service, and wait until
// another user sets it.

// IsUnconfirmed reports whether a caller must name the services of a secret to set its value, because another deployer
// has chosen them.
func IsUnconfirmed(r state.Reader, s *core.Secret, principal string) bool {
	if len(s.Services) == 0 || !s.Removed.IsZero() {
		return false
	}
	if s.ServicesRole != "" {
		return s.ServicesRole == core.AccessDeployer && s.ServicesBy != principal
	}
	// An older version has written the secret. Each of its known authors may have chosen the services.
	authors := []string{s.By}
	for _, value := range state.SecretValues.Prefix(r, s.Name+"/") {
		authors = append(authors, value.By)
	}
	return slices.ContainsFunc(authors, func(author string) bool {
		return author != principal && mayBeDeployer(r, author)
	})
}

// mayBeDeployer reports whether a principal is a deployer, or had a token that no longer exists.
func mayBeDeployer(r state.Reader, principal string) bool {
	if strings.HasPrefix(principal, "local:") || !strings.Contains(principal, ":") {
		return false
	}
	for _, t := range state.Tokens.All(r) {
		if t.Principal == principal {
			return t.Role == core.AccessDeployer
		}
	}
	return true
}

// checkConfirmed refuses a value for services that the caller does not expect.
func checkConfirmed(r state.Reader, name string, set *core.NewSecretValue, principal string) error {
	s, _ := state.Secrets.Get(r, name)
	if set.Services != nil || !IsUnconfirmed(r, &s, principal) {
		return nil
	}
	return core.Errorf(core.CodeConflict,
		"the value of secret %q would go to the services %s, which a deployer has chosen",
		name, strings.Join(s.Services, ", ")).WithObject(core.KindSecret, name).
		WithHint("if that is right, name them: -service %s; otherwise use another name, or first run: instar secret "+
			"remove %s",
			strings.Join(s.Services, " -service "), name)
}

// chooseServices sets the services of a secret, and notes who has chosen them. confirms: the caller has named them for
// a value of its own. A deployer's choice counts only if it adds a service, or replaces that of another deployer.
func chooseServices(
	ctx context.Context, r state.Reader, s *core.Secret, services []string, principal string, confirms bool,
) {
	role := identity.CallerOf(ctx).Role
	isNew := len(s.Services) == 0 || !s.Removed.IsZero()
	switch {
	case role == core.AccessDeployer && (isNew || addsService(s, services) || confirms && IsUnconfirmed(r, s, principal)):
		s.ServicesBy, s.ServicesRole = principal, role
	case role != core.AccessDeployer && (isNew || confirms):
		s.ServicesBy, s.ServicesRole = principal, role
	}
	s.Services = services
}

func addsService(s *core.Secret, services []string) bool {
	return slices.ContainsFunc(services, func(service string) bool { return !s.Allows(service) })
}

// SecretSources returns the Git sources that use a secret, sorted.
func SecretSources(r state.Reader, secret string) []string {
	var names []string
	for name, source := range state.Sources.All(r) {
		if slices.Contains(source.Spec.Secrets(), secret) {
			names = append(names, name)
		}
	}
	return names
}

// checkNotOfSource refuses to give the secret of a Git source to a service. admitSource refuses the other order.
func checkNotOfSource(r state.Reader, name string, services []string) error {
	s, _ := state.Secrets.Get(r, name)
	sources := SecretSources(r, name)
	if len(sources) == 0 || !addsService(&s, services) {
		return nil
	}
	return core.Errorf(core.CodeConflict, "the secret %q belongs to the source %q, so services cannot have it",
		name, sources[0]).
		WithObject(core.KindSecret, name).WithHint("set a separate secret for the services")
}

// checkUnusedBySources refuses to destroy a secret that a source uses, or its current value. number is that of the
// value; 0: all.
func checkUnusedBySources(r state.Reader, secret *core.Secret, number int) error {
	for name, source := range state.Sources.All(r) {
		if (number == 0 || number == secret.Value) && slices.Contains(source.Spec.Secrets(), secret.Name) {
			return core.Errorf(core.CodeConflict, "the secret %q is in use by the source %q", secret.Name, name).
				WithObject(core.KindSecret, secret.Name).WithHint("first set another value, or declare the source without it")
		}
	}
	return nil
}
