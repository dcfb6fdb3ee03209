package secrets

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/htpasswd"
)

// The secret of basic_auth is checked before it is rolled out. A driver would refuse it only at the switch, and the
// rollout would wait for its deadline.

// CheckUsers checks the new values of a set, and the stored ones that its routes name. It adds to the warnings, which
// are by service.
func (m *Manager) CheckUsers(ctx context.Context, r state.Reader, set *core.Set, warnings map[string][]string) error {
	declared := map[string]core.DeclaredSecret{}
	for _, d := range set.Secrets {
		declared[d.Name] = d
		if len(d.Value) == 0 {
			continue
		}
		err := checkUsersValue(slices.Concat(set.Services, servicesUsing(r, d.Name)), d.Name, d.Value)
		if err != nil {
			return err
		}
	}
	for _, service := range set.Services {
		for _, pin := range service.Spec.Secrets {
			warnOfCost(warnings, &service, pin.Name, declared[pin.Name].Value)

			secret, _ := state.Secrets.Get(r, pin.Name)
			stored, isSet := state.SecretValues.Get(r, core.SecretValueID(pin.Name, secret.Value))
			isAllowed := secret.Allows(service.Name) || slices.Contains(declared[pin.Name].Services, service.Name)
			if !isSet || !isAllowed || len(declared[pin.Name].Value) > 0 || !hasUsersIn(&service.Spec, pin.Name) {
				continue
			}
			value, err := m.sealer.Open(ctx, &stored)
			if err != nil {
				continue // the status names lost keys
			}
			err = checkUsersValue(set.Services, pin.Name, value)
			if err != nil {
				return err
			}
			warnOfCost(warnings, &service, pin.Name, value)
		}
	}
	return nil
}

// maxQuickCost is the highest cost of bcrypt that takes about 10 ms. Each further step doubles the time.
const maxQuickCost = 7

// warnOfCost warns of hashes that stall HAProxy, which computes one for each request in the threads of all routes.
func warnOfCost(warnings map[string][]string, d *core.Declared, secret string, value []byte) {
	isAffected := func(r core.RouteSpec) bool { return r.Driver == "haproxy" && r.Filters.UsersSecret() == secret }
	if cost := htpasswd.HighestCost(value); cost > maxQuickCost && slices.ContainsFunc(d.Spec.Routes, isAffected) {
		warnings[d.Name] = append(slices.Clip(warnings[d.Name]), fmt.Sprintf(
			"the secret %q has a hash of cost %d, which haproxy computes for every request while its other routes wait; "+
				"make the hashes with `htpasswd -nB -C 5 NAME`, or use the driver proxy", secret, cost))
	}
}

// checkUsersValue refuses a value of a secret if one of some services needs users in it, and it has something else.
func checkUsersValue(services []core.Declared, secret string, value []byte) error {
	i := slices.IndexFunc(services, func(d core.Declared) bool { return hasUsersIn(&d.Spec, secret) })
	if i < 0 {
		return nil
	}
	_, err := htpasswd.Parse(value)
	if err != nil {
		return core.Errorf(core.CodeInvalid, "service %q cannot use the secret %q for %w", services[i].Name, secret, err).
			WithObject(core.KindSecret, secret)
	}
	return nil
}

func hasUsersIn(s *core.Spec, secret string) bool {
	return slices.ContainsFunc(s.Routes, func(r core.RouteSpec) bool { return r.Filters.UsersSecret() == secret })
}
