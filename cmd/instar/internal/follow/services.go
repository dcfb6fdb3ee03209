package follow

import (
	"context"
	"fmt"
	"slices"

	"github.com/instarhq/instar/cmd/instar/internal/connect"
	"github.com/instarhq/instar/cmd/instar/internal/ui"
	"github.com/instarhq/instar/cmd/instar/internal/ui/table"
	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/sdk/kit/english"
)

// Deleted is done when nothing is left of some services.
func Deleted(api *client.Client, services ...string) Progress {
	return func(ctx context.Context) (string, error) {
		for _, name := range services {
			v, err := api.Service(ctx, name, 0)
			switch {
			case client.IsEnsemble(err):
				return "ensemble " + name + " is being deleted", nil
			case core.IsNotFound(err), err == nil && !v.Service.Deleting: // or it has been created again
				continue
			case err != nil:
				return "", err
			}
			left, err := Instances(ctx, api, name, func(*core.Instance) bool { return true })
			text := fmt.Sprintf("service %s is being deleted: %s left", name, english.Count(len(left), "instance"))
			if v.Waiting != "" {
				text += "; it waits for " + v.Waiting
			}
			return text, err
		}
		return "", nil
	}
}

// Instances returns the ids of the instances of a service that pass a test.
func Instances(
	ctx context.Context, api *client.Client, service string, passes func(*core.Instance) bool,
) (ids []string, err error) {
	items, err := connect.All(ctx, api.Instances, client.List{Service: service})
	for i := range items {
		if passes(&items[i].Instance) {
			ids = append(ids, items[i].Instance.ID)
		}
	}
	return ids, err
}

// Scaled is done when a service serves with a count instead of the one before. After a lower count, and without
// instances, the others must have stopped: their volumes are free only then.
func Scaled(api *client.Client, service string, before, count int) Progress {
	stopped := func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, service, 0)
		switch {
		case err != nil:
			return "", err
		case v.Service.Count != count:
			return "", ui.Failed("another command has scaled service %s to %d", service, v.Service.Count)
		case count > 0 && count >= before:
			return "", nil
		}
		ids, err := Instances(ctx, api, service, func(i *core.Instance) bool {
			return count == 0 || i.Revision == v.Service.Active
		})
		if err != nil || len(ids) <= count {
			return "", err
		}
		return fmt.Sprintf("service %s: %s must still stop", service, english.Count(len(ids)-count, "instance")), nil
	}
	return All(stopped, Serves(api, service))
}

// ScaledAsPlanned returns the progress of each service of which a plan changes only the count.
func ScaledAsPlanned(api *client.Client, plan *core.Plan) (pieces []Progress) {
	if plan == nil {
		return nil
	}
	for i := range plan.Services {
		if sp := &plan.Services[i]; sp.Action == core.ActionScale && sp.Count != sp.FromCount {
			pieces = append(pieces, Scaled(api, sp.Service, sp.FromCount, sp.Count))
		}
	}
	return pieces
}

// Serves is done when a service has its count of healthy instances, and its routes send requests to them.
func Serves(api *client.Client, service string) Progress {
	return func(ctx context.Context) (string, error) {
		v, err := api.Service(ctx, service, 0)
		switch {
		case err != nil || v.Service.Count == 0:
			return "", err
		case v.Healthy < v.Service.Count:
			return fmt.Sprintf("service %s: %d of %d healthy", service, v.Healthy, v.Service.Count) + Trouble(&v), nil
		case MemberLeft(&v) != "":
			return MemberLeft(&v), nil
		}
		for i := range v.Routes {
			if left, err := routeLeft(ctx, api, v.Routes[i].Name, v.Service.Count); err != nil || left != "" {
				return left, err
			}
		}
		return "", nil
	}
}

// routeLeft returns why a route does not send requests to count instances yet; empty: it does, on all ready nodes.
func routeLeft(ctx context.Context, api *client.Client, name string, count int) (string, error) {
	v, err := api.Route(ctx, name)
	if core.IsNotFound(err) {
		return "", nil // a rollout has removed it, or has not created it yet
	} else if err != nil {
		return "", err
	}
	endpoints := 0
	for _, pool := range v.Route.Pools {
		if pool.Weight > 0 {
			endpoints += len(pool.Endpoints)
		}
	}
	if endpoints < count {
		return fmt.Sprintf("route %s has %d of %s", name, endpoints, english.Count(count, "instance")), nil
	}
	isCurrent := func(s core.RouteStatus) bool { return s.Generation >= v.Route.Generation }
	for _, behind := range slices.DeleteFunc(v.Statuses, isCurrent) {
		node, err := api.NodeView(ctx, behind.Node)
		if err != nil && !core.IsNotFound(err) {
			return "", err
		}
		if err == nil && (node.Status == nil || node.Status.State == core.NodeReady) {
			return fmt.Sprintf("route %s is not in effect on node %s yet", name, behind.Node), nil
		}
	}
	return "", nil
}

// Trouble returns the problem of a service's first unhealthy instance, with a leading separator.
func Trouble(v *core.ServiceView) string {
	if len(v.Troubles) == 0 {
		return ""
	}
	first := &v.Troubles[0]
	return fmt.Sprintf("; %s on %s: %s", first.Instance, first.Node, table.Clean(first.Message))
}
