package secrets

import (
	"context"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// WithoutKeys returns the values for which no reachable voter has the key. They need not be in the current state.
func (k *Service) WithoutKeys(ctx context.Context, values []core.SecretValue) []core.SecretValue {
	values = slices.DeleteFunc(slices.Clone(values), func(v core.SecretValue) bool { return !v.Destroyed.IsZero() })
	ids := make([]string, len(values))
	for i := range values {
		ids[i] = values[i].Key
	}
	_ = k.fetch(ctx, ids) // every majority has the key of every acknowledged value
	return slices.DeleteFunc(values, func(v core.SecretValue) bool {
		_, here := k.ring.Get(v.Key)
		return here
	})
}

// NamesInUse returns the sorted names of the secrets of those values that are the current one, or that one of the specs
// uses. It omits certificates, which have no Secret and are ordered again.
func NamesInUse(values []core.SecretValue, byName map[string]core.Secret, specs []core.Spec) (names []string) {
	pinned := map[string]bool{}
	for i := range specs {
		for _, pin := range specs[i].Secrets {
			pinned[pin.ID] = true
		}
	}
	for i := range values {
		v := &values[i]
		if secret, exists := byName[v.Secret]; exists && (secret.Value == v.Number || pinned[v.ID]) {
			names = append(names, v.Secret)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// LostNames returns the names of the secrets that have a needed value without a key.
func (k *Service) LostNames(v *state.View) []string {
	var lost []core.SecretValue
	for _, value := range state.SecretValues.All(v) {
		if k.Lost(&value) {
			lost = append(lost, value)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	var specs []core.Spec
	for name, svc := range state.Services.All(v) {
		for _, number := range []int{svc.Active, svc.Revision} {
			revision, _ := state.Revisions.Get(v, core.RevisionID(name, number))
			specs = append(specs, revision.Spec)
		}
	}
	return NamesInUse(lost, maps.Collect(state.Secrets.All(v)), specs)
}
