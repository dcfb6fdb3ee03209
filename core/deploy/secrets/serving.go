package secrets

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// OutdatedSecrets returns the uses of older values than the newest by revisions that serve, sorted by service and
// secret.
func OutdatedSecrets(r state.Reader) []core.OutdatedSecret {
	var out []core.OutdatedSecret
	for name, svc := range state.Services.All(r) {
		if svc.Deleting {
			continue
		}
		serving, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Active))
		for _, pin := range serving.Spec.Secrets {
			secret, _ := state.Secrets.Get(r, pin.Name)
			if pin.Number >= secret.Value {
				continue
			}
			use := core.OutdatedSecret{Service: name, Secret: pin.Name, Value: pin.Number, Newest: secret.Value}
			if desired, _ := state.Revisions.Get(r, core.RevisionID(name, svc.Revision)); hasNewest(&desired.Spec, &secret) {
				use.Rollout = state.CurrentRollout(r, name)
			}
			out = append(out, use)
		}
	}
	return out
}

// hasNewest reports whether a spec has the newest value of a secret.
func hasNewest(s *core.Spec, secret *core.Secret) bool {
	return slices.ContainsFunc(s.Secrets, func(p core.SecretPin) bool {
		return p.Name == secret.Name && p.Number == secret.Value
	})
}

// rollOutSecret gives the newest value of a secret to the services that use an older one, unless set postpones that. It
// returns their plan, and all rollouts that must end before the value serves: also those that an earlier request has
// begun.
func (m *Manager) rollOutSecret(
	ctx context.Context, tx *state.Tx, meta core.Meta, secret *core.Secret, set *core.NewSecretValue,
) (core.Applied, error) {
	var behind core.Set
	var running []string
	for _, d := range servicesUsing(tx, secret.Name) {
		svc, _ := state.Services.Get(tx, d.Name)
		serving, _ := state.Revisions.Get(tx, core.RevisionID(d.Name, svc.Active))
		switch {
		case set.Later, slices.Contains(set.LaterFor, d.Name):
		case !hasNewest(&d.Spec, secret):
			behind.Services = append(behind.Services, d)
		case !hasNewest(&serving.Spec, secret) && state.CurrentRollout(tx, d.Name) != "":
			running = append(running, state.CurrentRollout(tx, d.Name))
		}
	}
	if len(behind.Services) == 0 {
		return core.Applied{Rollouts: running, Plan: &core.Plan{Services: []core.ServicePlan{}}}, nil
	}
	if err := checkVariables(&behind, secret.Name, set.Value); err != nil {
		return core.Applied{}, err
	}
	reason := fmt.Sprintf("secret %s has a new value", secret.Name)
	applied, err := m.engine.SubmitDerived(ctx, tx, meta, behind, reason)
	applied.Rollouts = append(applied.Rollouts, running...)
	return applied, err
}

// describeUnchanged explains why setting a secret has changed nothing.
func describeUnchanged(r state.Reader, name string) string {
	note := fmt.Sprintf("secret %s has this value already", name)
	for _, use := range OutdatedSecrets(r) {
		if use.Secret == name {
			note += fmt.Sprintf("; service %s serves value %d until its next apply", use.Service, use.Value)
		}
	}
	return note
}
