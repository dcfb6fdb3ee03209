package docker

import (
	"context"

	"github.com/instarhq/instar/sdk"
)

// Watch implements shell.Target. It continues after an outage of the engine, and then reports the changes. It cannot
// start during an outage, because it must begin with the current state.
func (t *target) Watch(ctx context.Context, event func(sdk.Instance) error) error {
	return t.Watchers.Watch(ctx, 0, t.listAll, event)
}

// listAll returns the instances of all clusters.
func (t *target) listAll(ctx context.Context) ([]sdk.Instance, error) {
	if err := t.connection.await(ctx); err != nil {
		return nil, err
	}
	var all []sdk.Instance
	for _, cluster := range t.clusters() {
		list, err := t.List(ctx, cluster)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}
