package restore

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster/secrets"
)

// Keys has the keys of secrets in a running cluster.
type Keys interface {
	// WithoutKeys returns the values that cannot be decrypted.
	WithoutKeys(ctx context.Context, values []core.SecretValue) []core.SecretValue
	// Hold prevents the destruction of keys.
	Hold() (release func())
}

// checkSecrets refuses a snapshot whose secrets the cluster cannot decrypt, because their keys were rotated or
// destroyed since.
func (n *Node) checkSecrets(ctx context.Context, snapshot Lister) error {
	values, err := decodeAll[core.SecretValue](ctx, snapshot, core.KindSecretValue)
	if err != nil {
		return err
	}
	lost := n.Keys.WithoutKeys(ctx, values)
	if len(lost) == 0 {
		return nil
	}
	all, err := decodeAll[core.Secret](ctx, snapshot, core.KindSecret)
	if err != nil {
		return err
	}
	byName := map[string]core.Secret{}
	for i := range all {
		byName[all[i].Name] = all[i]
	}
	specs, err := specsInUse(ctx, snapshot)
	if err != nil {
		return err
	}
	names := secrets.NamesInUse(lost, byName, specs)
	if len(names) == 0 {
		return nil
	}
	return core.Errorf(core.CodeConflict,
		"the restore would lose secrets, because the cluster no longer has their keys: %s; nothing was changed",
		strings.Join(names, ", ")).WithObject(core.KindSecret, names[0]).
		WithHint("give -recovery-key FILE if the snapshot was taken with one; or restore with -accept-lost-secrets, " +
			"and set them again")
}

// specsInUse returns the specs of the active and the desired revision of each service in a snapshot.
func specsInUse(ctx context.Context, snapshot Lister) (specs []core.Spec, err error) {
	services, err := decodeAll[core.Service](ctx, snapshot, core.KindService)
	if err != nil {
		return nil, err
	}
	inUse := map[string]bool{}
	for i := range services {
		s := &services[i]
		inUse[core.RevisionID(s.Name, s.Active)], inUse[core.RevisionID(s.Name, s.Revision)] = true, true
	}
	revisions, err := decodeAll[core.Revision](ctx, snapshot, core.KindRevision)
	for i := range revisions {
		if r := &revisions[i]; inUse[core.RevisionID(r.Service, r.Number)] {
			specs = append(specs, r.Spec)
		}
	}
	return specs, err
}

// decodeAll returns the objects of a kind in a snapshot.
func decodeAll[T any](ctx context.Context, snapshot Lister, kind core.Kind) ([]T, error) {
	objects, err := snapshot.List(ctx, kind, "", 0)
	if err != nil {
		return nil, err
	}
	values := make([]T, len(objects))
	for i := range objects {
		if err := json.Unmarshal(objects[i].Value, &values[i]); err != nil {
			return nil, core.Errorf(core.CodeCorrupt, "%s %q of the snapshot cannot be decoded: %w", kind, objects[i].ID, err)
		}
	}
	return values, nil
}
