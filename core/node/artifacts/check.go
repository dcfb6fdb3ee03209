package artifacts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/links"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/sdk"
)

const (
	checkPath  = "/rpc/v1/check-workload"
	checkLimit = 10 * time.Second // timeout for the check on another node
)

// checkRequest asks a node whether it would run a declaration.
type checkRequest struct {
	Service string          `json:"service"`
	Spec    core.Spec       `json:"spec"`
	Route   *core.RouteSpec `json:"route,omitempty"` // instead of the other fields
}

type checkAnswer struct {
	Refusal  string   `json:"refusal,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// CheckWorkload implements deploy.Drivers. An empty node means this one.
func (x *Exchange) CheckWorkload(ctx context.Context, node, service string, spec *core.Spec) error {
	checked := core.Spec{
		Artifact: spec.Artifact, Compute: spec.Compute, Ports: spec.Ports, Resources: spec.Resources, Volumes: spec.Volumes,
		Names: spec.Names, Project: spec.Project, Health: spec.Health, Single: spec.Single,
		Rollout: core.RolloutSpec{Strategy: spec.Rollout.Strategy},
	}
	return x.checkOn(ctx, node, checkRequest{Service: service, Spec: checked})
}

// CheckRoute implements support.RouteChecker. The route names its target.
func (x *Exchange) CheckRoute(ctx context.Context, node string, route core.RouteSpec) error {
	route.Filters = nil
	if route.TLS.IsManaged() {
		route.TLS = nil // its files do not exist yet
	}
	return x.checkOn(ctx, node, checkRequest{Route: &route})
}

func (x *Exchange) checkOn(ctx context.Context, node string, asked checkRequest) error {
	if node == "" || node == x.Node {
		if asked.Route != nil {
			return x.checkRouteHere(ctx, *asked.Route)
		}
		return x.checkHere(ctx, asked.Service, asked.Spec)
	}
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	var answer checkAnswer
	err := x.ask(ctx, node, checkPath, asked, &answer)
	for _, warning := range answer.Warnings {
		sdk.Warn(ctx, "%s", warning)
	}
	if err != nil || answer.Refusal == "" {
		return err
	}
	return core.Errorf(core.CodeInvalid, "%s", answer.Refusal)
}

// checkHere checks a declaration with the configuration and the driver of this node.
func (x *Exchange) checkHere(ctx context.Context, service string, spec core.Spec) error {
	if err := x.CheckVolumes(service, spec.Volumes); err != nil {
		return err
	}
	err := x.checkNames(ctx, &spec)
	if err != nil {
		return err
	}
	driver, err := x.Host.Compute(spec.Compute.Driver, spec.Compute.Target)
	checker, ok := driver.(sdk.WorkloadChecker)
	if err != nil || !ok {
		return core.Errorf(core.CodeUnavailable, "node %s has no target of the driver %s that checks workloads",
			x.Node, spec.Compute.Driver)
	}
	// Drivers never see placeholders for other services, and their addresses are not known yet.
	spec.Compute.Config = json.RawMessage(core.ReplaceServiceValues(string(spec.Compute.Config),
		func(v core.ServiceValue) string { return links.ValueAt(v, "127.0.0.1:1") }))
	workload, err := driverhost.InstanceSpec("", 0, core.Instance{Service: service}, core.Revision{Spec: spec}, nil)
	if err != nil {
		return err
	}
	workload.Config = json.RawMessage(core.ReplaceNodeAddress(string(workload.Config), "127.0.0.1"))
	for i, port := range spec.Ports {
		if port.Direct {
			workload.Ports[i].Number = cmp.Or(port.Number, links.FirstDirectPort+i)
			workload.Ports[i].Direct = fmt.Sprint("127.0.0.1:", workload.Ports[i].Number)
		}
	}
	workload.Hosts = maps.Clone(spec.Names)
	for name := range workload.Hosts {
		workload.Hosts[name] = "127.0.0.1"
	}
	if err := driverhost.Error(checker.CheckWorkload(ctx, workload)); err != nil {
		return core.Errorf(core.CodeOf(err), "compute %q: %w", spec.Compute.Driver, err)
	}
	return nil
}

func (x *Exchange) checkRouteHere(ctx context.Context, route core.RouteSpec) error {
	driver, err := x.Host.Traffic(route.Driver, route.Target)
	checker, ok := driver.(sdk.RouteChecker)
	if err != nil || !ok {
		return core.Errorf(core.CodeUnavailable, "node %s has no target of the driver %s that checks routes",
			x.Node, route.Driver)
	}
	checked := driverhost.Route(core.Route{Name: route.Name, Generation: 1, Spec: route})
	return driverhost.Error(checker.CheckRoute(ctx, checked))
}

// FindObstacle implements sdk.ObstacleFinder, which the embedded interface hides.
func (f *fetcher) FindObstacle(ctx context.Context, spec sdk.InstanceSpec) (string, error) {
	finder, ok := f.Compute.(sdk.ObstacleFinder)
	if !ok {
		return "", sdk.Unsupported("driver %s does not look for obstacles", f.driver)
	}
	return finder.FindObstacle(ctx, spec)
}

// checkNames refuses names if they cannot work on this node.
func (x *Exchange) checkNames(ctx context.Context, spec *core.Spec) error {
	if len(spec.Names) == 0 {
		return nil
	}
	err := links.CheckNames(ctx)
	if err == nil || errors.Is(err, links.ErrNoAnswer) {
		return err
	}
	return core.Errorf(core.CodeInvalid, "names do not work on node %s: %w; %s", x.Node, err, sdk.InsteadOfNames)
}

// checkFor answers a checkRequest of another member.
func (x *Exchange) checkFor(w http.ResponseWriter, r *http.Request) {
	var asked checkRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxAnswer)).Decode(&asked); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	var answer checkAnswer
	ctx, warnings := sdk.WithWarnings(r.Context())
	if err := x.checkOn(ctx, "", asked); core.CodeOf(err) == core.CodeInvalid {
		answer.Refusal = err.Error()
	}
	answer.Warnings = warnings()
	_ = json.NewEncoder(w).Encode(answer) // the other member notices a broken answer
}
