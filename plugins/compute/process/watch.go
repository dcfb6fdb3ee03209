package process

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

// Watch implements shell.Target.
func (t *target) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return t.Watchers.Watch(ctx, 0, t.listAll, func(i sdk.Instance) error {
		if i.State != "" {
			return event(i)
		}
		found, err := t.find(i.ID)
		if err != nil {
			return nil //nolint:nilerr // it was destroyed, and that event follows
		}
		i, err = newInspector(t).read(found)
		if err != nil {
			return err
		}
		return event(i)
	})
}

// listAll returns the instances of all clusters.
func (t *target) listAll(context.Context) ([]sdk.Instance, error) {
	look := newInspector(t)
	var all []sdk.Instance
	for _, i := range t.all() {
		seen, err := look.read(i)
		if err != nil {
			return nil, err
		}
		all = append(all, seen)
	}
	return all, nil
}
