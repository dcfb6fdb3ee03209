package connect

import (
	"context"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
)

// Named reads the service with a name, or the members of the ensemble that has it.
func Named(ctx context.Context, api *client.Client, name string) ([]core.ServiceView, error) {
	v, err := api.Service(ctx, name, 0)
	if client.IsEnsemble(err) {
		ensemble, err := api.Ensemble(ctx, name)
		return ensemble.Members, err
	}
	if err != nil {
		return nil, err
	}
	return []core.ServiceView{v}, nil
}

// Services returns the names of the members of an ensemble, and any other name as it is. It hides errors, which the
// next request reports.
func Services(ctx context.Context, api *client.Client, name string) (services []string) {
	views, err := Named(ctx, api, name)
	if err != nil {
		return []string{name}
	}

	for i := range views {
		services = append(services, views[i].Service.Name)
	}
	return services
}
