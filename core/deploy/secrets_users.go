package deploy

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

// checkUsers is a step of the stage complete. It checks the new values of a set, and the stored ones that its routes
// name.
func checkUsers(ctx context.Context, a *attempt) error {
	declared := map[string]core.DeclaredSecret{}
	for _, d := range a.Set.Secrets {
		declared[d.Name] = d
		if len(d.Value) == 0 {
			continue
		}
		err := checkUsersValue(slices.Concat(a.Set.Services, servicesUsing(a.r, d.Name)), d.Name, d.Value)
		if err != nil {
			return err
		}
	}
	for _, service := range a.Set.Services {
		for _, pin := range service.Spec.Secrets {
			a.warnOfCost(&service, pin.Name, declared[pin.Name].Value)

			secret, _ := state.Secrets.Get(a.r, pin.Name)
			stored, isSet := state.SecretValues.Get(a.r, core.SecretValueID(pin.Name, secret.Value))
			isAllowed := secret.Allows(service.Name) || slices.Contains(declared[pin.Name].Services, service.Name)
			if !isSet || !isAllowed || len(declared[pin.Name].Value) > 0 || !hasUsersIn(&service.Spec, pin.Name) {
				continue
			}
			value, err := a.engine.sealer.Open(ctx, &stored)
			if err != nil {
				continue // the status names lost keys
			}
			err = checkUsersValue(a.Set.Services, pin.Name, value)
			if err != nil {
				return err
			}
			a.warnOfCost(&service, pin.Name, value)
		}
	}
	return nil
}

// maxQuickCost is the highest cost of bcrypt that takes about 10 ms. Each further step doubles the time.
const maxQuickCost = 7

// warnOfCost warns of hashes that stall HAProxy, which computes one for each request in the threads of all routes.
func (a *attempt) warnOfCost(d *core.Declared, secret string, value []byte) {
	isAffected := func(r core.RouteSpec) bool { return r.Driver == "haproxy" && r.Filters.UsersSecret() == secret }
	if cost := htpasswd.HighestCost(value); cost > maxQuickCost && slices.ContainsFunc(d.Spec.Routes, isAffected) {
		a.warnings[d.Name] = append(slices.Clip(a.warnings[d.Name]), fmt.Sprintf(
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
