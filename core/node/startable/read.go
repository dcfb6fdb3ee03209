package startable

import (
	"context"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/api/client"
	"github.com/instarhq/instar/core/decide/place"
)

// Read asks a running node which workloads it may have to start: those with an instance, a volume or the copy of a
// volume there, and those that run nowhere now, such as a service that only has scheduled tasks.
func Read(ctx context.Context, api *client.Client) (node core.Node, all []Workload, err error) {
	status, err := api.Status(ctx)
	if err != nil {
		return node, nil, err
	}
	if at := slices.IndexFunc(status.Nodes, func(n core.Node) bool { return n.Name == status.Node }); at >= 0 {
		node = status.Nodes[at]
	}
	homes, err := readHomes(ctx, api)
	if err != nil {
		return node, nil, err
	}

	for i := range status.Services {
		svc := &status.Services[i].Service
		home := homes[svc.Name]
		if len(home.nodes) > 0 && !slices.Contains(home.nodes, node.Name) {
			continue
		}

		for _, number := range slices.Compact([]int{svc.Active, svc.Revision}) {
			if !Needs(svc, number) {
				continue
			}
			revision, err := api.Revision(ctx, svc.Name, number)
			if err != nil {
				return node, nil, err
			}

			spec := revision.Spec
			hasOtherNode := slices.ContainsFunc(status.Nodes, func(other core.Node) bool {
				return other.Name != node.Name && Violation(&other, &spec) == ""
			})
			if len(home.nodes) > 0 || Violation(&node, &spec) == "" {
				all = append(all, Workload{Service: svc.Name, Spec: spec, IsBound: home.hasData || !hasOtherNode})
			}
		}
	}
	return node, all, nil
}

// home is where a service runs, or has data.
type home struct {
	nodes   []string
	hasData bool
}

func readHomes(ctx context.Context, api *client.Client) (map[string]home, error) {
	homes := map[string]home{}
	add := func(service, node string, hasData bool) {
		homes[service] = home{append(homes[service].nodes, node), homes[service].hasData || hasData}
	}

	instances, err := readAll(ctx, api.Instances)
	if err != nil {
		return nil, err
	}
	for i := range instances {
		if inst := &instances[i].Instance; inst.Desired == core.DesiredRun {
			add(inst.Service, inst.Node, false)
		}
	}

	volumes, err := readAll(ctx, api.Volumes)
	if err != nil {
		return nil, err
	}
	for i := range volumes {
		v := &volumes[i]
		for _, service := range append(v.SharedWith, v.Volume.Service) {
			add(service, v.Volume.Node, true)
			for _, replica := range v.Copies {
				add(service, replica.Node, true)
			}
		}
	}
	return homes, nil
}

func readAll[T any](ctx context.Context, list func(context.Context, client.List) (core.Page[T], error)) ([]T, error) {
	var all []T
	for cursor := ""; ; {
		page, err := list(ctx, client.List{Cursor: cursor})
		all, cursor = append(all, page.Items...), page.Next
		if err != nil || cursor == "" {
			return all, err
		}
	}
}

// Violation says why no target of a node meets the constraints of a spec, such as "lacks rack=a"; empty: one does.
func Violation(node *core.Node, spec *core.Spec) string {
	why := "lacks the driver " + spec.Compute.Driver
	for i := range node.Targets {
		t := &node.Targets[i]
		if !CanRun(spec, t.Kind, t.Driver, t.Name) {
			continue
		}

		target := place.Target{Key: place.Key{Node: node.Name, Name: t.Name}, Labels: node.Labels, Version: t.Version}
		why = target.Violation(spec.Constraints)
		if why == "" {
			break
		}
	}
	return why
}

// CanRun reports whether the compute block of a spec selects a target.
func CanRun(spec *core.Spec, kind core.DriverKind, driver, target string) bool {
	isNamed := spec.Compute.Target == "" || spec.Compute.Target == target
	return kind == core.DriverCompute && driver == spec.Compute.Driver && isNamed
}
