package secrets

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/identity"
	"github.com/instarhq/instar/core/state"
)

// PutValues writes new values of secrets that exist, and makes them current.
func PutValues(tx *state.Tx, values []core.SecretValue) {
	for _, v := range values {
		s, _ := state.Secrets.Get(tx, v.Secret)
		s.Changed, s.By = v.Created, v.By
		s.Values++
		s.Value, v.Number = s.Values, s.Values
		state.Secrets.Put(tx, s.Name, s)
		state.SecretValues.Put(tx, core.SecretValueID(v.Secret, v.Number), v)
	}
}

// PlanValues adds new values to the plans of secrets.
func PlanValues(r state.Reader, values []core.SecretValue, plans []core.SecretPlan) {
	for i := range plans {
		p := &plans[i]
		if !hasValueFor(values, p.Secret) {
			continue
		}
		s, _ := state.Secrets.Get(r, p.Secret)
		diff := core.Diff{Path: "value", New: fmt.Sprintf("value %d", s.Values+1)}
		if s.Value != 0 {
			diff.Old = fmt.Sprintf("value %d", s.Value)
		}
		p.Diff = append(p.Diff, diff)
		if p.Action == core.ActionNone {
			p.Action = core.ActionUpdate
		}
	}
}

func hasValueFor(values []core.SecretValue, secret string) bool {
	return slices.ContainsFunc(values, func(v core.SecretValue) bool { return v.Secret == secret })
}

// PlanSecrets compares the declared secrets with the stored ones.
func PlanSecrets(r state.Reader, set *core.Set) ([]core.SecretPlan, error) {
	var plans []core.SecretPlan
	for i := range set.Secrets {
		d := set.Secrets[i]
		d.Services = withCopies(r, &d)
		p := core.SecretPlan{Secret: d.Name, Action: core.ActionNone, Services: d.Services}
		s, ok := state.Secrets.Get(r, d.Name)
		switch {
		case !ok || !s.Removed.IsZero():
			p.Action = core.ActionCreate
		case !slices.Equal(s.Services, d.Services):
			p.Action = core.ActionUpdate
		}
		if p.Action != core.ActionNone {
			if err := checkNotOfSource(r, d.Name, d.Services); err != nil {
				return nil, err
			}
			p.Diff = []core.Diff{{Path: "services", Old: strings.Join(s.Services, ", "), New: strings.Join(d.Services, ", ")}}
			s.Name, s.Services, s.Removed = d.Name, d.Services, time.Time{}
			if err := checkNarrowing(r, &s, set.Services); err != nil {
				return nil, err
			}
		}
		plans = append(plans, p)
	}
	return plans, nil
}

// checkNarrowing refuses to remove a service from a secret that it uses. Services in the same set are checked with
// their new declaration.
func checkNarrowing(r state.Reader, s *core.Secret, declared []core.Declared) error {
	for service, svc := range state.Services.All(r) {
		revision, _ := state.Revisions.Get(r, core.RevisionID(service, svc.Revision))
		again := slices.ContainsFunc(declared, func(d core.Declared) bool { return d.Name == service })
		if !svc.Deleting && !again && usesSecret(&revision.Spec, s.Name) && !slices.Contains(s.Services, service) {
			return core.Errorf(core.CodeConflict, "service %q uses the secret %q, and cannot be removed from its services",
				service, s.Name).
				WithObject(core.KindSecret, s.Name).WithHint("leave it there, or first deploy the service without the secret")
		}
	}
	return nil
}

// PutSecrets writes the declared secrets of a set, without values.
func PutSecrets(ctx context.Context, tx *state.Tx, set *core.Set, plan *core.Plan, by string, now time.Time) {
	for i := range plan.Secrets {
		if plan.Secrets[i].Action == core.ActionNone {
			continue
		}
		d := &set.Secrets[i]
		s, _ := state.Secrets.Get(tx, d.Name)
		chooseServices(ctx, tx, &s, plan.Secrets[i].Services, by, len(d.Value) > 0)
		s.Format, s.Name, s.Changed, s.By, s.Removed = core.Format, d.Name, now.UTC().Round(0), by, time.Time{}
		state.Secrets.Put(tx, d.Name, s)
	}
}

// PinSecrets pins the current values of a declared service's secrets.
func PinSecrets(r state.Reader, d *core.Declared) error {
	for i := range d.Spec.Secrets {
		pin := &d.Spec.Secrets[i]
		s, ok := state.Secrets.Get(r, pin.Name)
		v, set := state.SecretValues.Get(r, core.SecretValueID(pin.Name, s.Value))
		if !ok || !set || !s.Removed.IsZero() {
			return core.Errorf(core.CodeNotFound, "service %q uses the secret %q, which has no value",
				d.Name, pin.Name).WithObject(core.KindSecret, pin.Name).
				WithHint("set it first: instar secret set %s < FILE", pin.Name)
		}
		pin.Number, pin.ID = v.Number, v.ID
	}
	return nil
}

// MayDeclare refuses a deployer declarations of secrets that maySet would refuse.
func MayDeclare(ctx context.Context, r state.Reader, set *core.Set) error {
	if identity.CallerOf(ctx).Role != core.AccessDeployer {
		return nil
	}
	for i := range set.Secrets {
		d := &set.Secrets[i]
		s, exists := state.Secrets.Get(r, d.Name)
		exists = exists && s.Removed.IsZero()
		if exists && len(d.Value) == 0 && slices.Equal(s.Services, withCopies(r, d)) {
			continue
		}
		if !exists && len(d.Value) == 0 { // another caller would set the value later, for services that this one has chosen
			return core.Errorf(core.CodeNotFound, "the secret %q has no value yet", d.Name).WithObject(core.KindSecret, d.Name).
				WithHint("set it first: instar secret set %s -service SERVICE < FILE", d.Name)
		}
		if err := maySet(ctx, r, d.Name, d.Services); err != nil {
			return err
		}
	}
	return nil
}

// withCopies returns the services of a declared secret, and those of their copies that have the secret now.
// Declarations do not name copies.
func withCopies(r state.Reader, d *core.DeclaredSecret) []string {
	services := slices.Clone(d.Services)
	stored, _ := state.Secrets.Get(r, d.Name)
	for name, is := range state.Environments.All(r) {
		for _, original := range d.Services {
			if copied := name + "-" + original; is.CopyOf != "" && slices.Contains(is.AllServices(), copied) &&
				slices.Contains(stored.Services, copied) {
				services = append(services, copied)
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// SealDeclared checks and encrypts the new values that a set declares for its secrets. by is their author.
func (m *Manager) SealDeclared(
	ctx context.Context, r state.Reader, set *core.Set, by string, onlyPlan bool,
) (values []core.SecretValue, _ error) {
	if err := MayDeclare(ctx, r, set); err != nil { // first, because comparing a value would confirm a guess
		return nil, err
	}
	for _, d := range set.Secrets {
		if len(d.Value) == 0 {
			continue
		}
		if err := m.checkSecret(d.Name, &core.NewSecretValue{Value: d.Value}); err != nil {
			return nil, err
		}
		same, err := m.hasValue(ctx, d.Name, d.Value)
		if err != nil {
			return nil, err
		}
		if same {
			continue
		}
		if err := checkVariables(set, d.Name, d.Value); err != nil {
			return nil, err
		}
		value := m.newValue(d.Name, by)
		if onlyPlan { // a plan creates no key and is the same each time, but the size of its transaction counts
			value.ID, value.Sealed = "", make([]byte, len(d.Value))
		} else if err := m.sealer.Seal(ctx, &value, d.Value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}
