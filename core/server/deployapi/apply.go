// Package deployapi has the operations of the API on what the engine deploys: services, rollouts, instances, routes,
// environments, tasks, sessions and secrets. Each file has one group of operations, with the parts that it calls.
package deployapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
)

// SetCommands are the commands on a declared set of services.
type SetCommands interface {
	// Plan gets the principal and the reason of the later Apply, because policies may use them.
	Plan(ctx context.Context, meta core.Meta, set core.Set) (core.Plan, error)
	DescribeImages(ctx context.Context, meta core.Meta, set core.Set) (map[string]*core.Image, error)
	FindHostnames(ctx context.Context, meta core.Meta, set core.Set) (map[string]string, error)
	Apply(ctx context.Context, meta core.Meta, set core.Set, expect map[string]uint64) (core.Applied, error)
}

// Sets has the operations that plan and apply a declared set of services.
type Sets struct {
	Commands SetCommands
	Origin   func() string                                                              // "NAME/ID/GENERATION"
	Query    func(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) // asks the metrics targets
	Now      func() time.Time
}

type planInput struct {
	route.PlanInput
	Body struct {
		Set core.Set `json:"set"`
	}
}

type applyInput struct {
	route.WriteInput
	Body struct {
		Set core.Set `json:"set"`
		// Expect has the Seq of each service that the plan was made for.
		Expect map[string]uint64 `json:"expect,omitempty" doc:"Refuse with conflict if a named service is no longer at this seq"`
	}
}

// FoundHostnames has the host name of each service for which one is known.
type FoundHostnames struct {
	Hostnames map[string]string `json:"hostnames,omitempty"`
}

// DescribedImages has the image of each service whose driver has images.
type DescribedImages struct {
	Images map[string]*core.Image `json:"images,omitempty"`
}

// Routes returns the operations.
func (h Sets) Routes() []route.Route {
	return []route.Route{
		route.Write(route.Operation{
			ID: "plan", Path: "POST /v1/plan",
			Summary: "Changes that applying a set would make",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceApply,
		}, h.plan),
		route.Write(route.Operation{
			ID: "describe-images", Path: "POST /v1/describe-images",
			Summary: "The ports and volumes that the images of a set declare",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceApply,
		}, func(ctx context.Context, meta core.Meta, in *planInput) (DescribedImages, error) {
			images, err := h.Commands.DescribeImages(ctx, meta, in.Body.Set)
			return DescribedImages{images}, err
		}),
		route.Write(route.Operation{
			ID: "find-hostnames", Path: "POST /v1/find-hostnames",
			Summary: "The host names that the services of a set have, or had under Compose",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceApply,
		}, func(ctx context.Context, meta core.Meta, in *planInput) (FoundHostnames, error) {
			names, err := h.Commands.FindHostnames(ctx, meta, in.Body.Set)
			return FoundHostnames{names}, err
		}),
		route.Write(route.Operation{
			ID: "apply", Path: "POST /v1/apply",
			Summary: "Declare services; each change begins a rollout",
			Roles:   route.Deployers, Scope: route.InRequest, Verb: core.VerbServiceApply,
		}, func(ctx context.Context, meta core.Meta, in *applyInput) (core.Applied, error) {
			return h.Commands.Apply(ctx, meta, in.Body.Set, in.Body.Expect)
		}),
	}
}

func (h Sets) plan(ctx context.Context, meta core.Meta, in *planInput) (core.Plan, error) {
	plan, err := h.Commands.Plan(ctx, meta, in.Body.Set)
	if err != nil {
		return core.Plan{}, err
	}
	plan.Cluster, _, _ = strings.Cut(h.Origin(), "/")
	h.checkQueries(ctx, &in.Body.Set, &plan)
	return plan, nil
}

const (
	// checkTime is the timeout for the check of queries in a plan.
	checkTime = 2 * time.Second
	// checkWindow is the maximum age of a query's newest sample.
	checkWindow = 2 * time.Minute
)

// checkQueries adds a warning to a plan for each query that automatic scaling cannot use. The metrics targets check
// them, because only they know the language. Missing data causes no warning, as a new service has none.
func (h Sets) checkQueries(ctx context.Context, set *core.Set, plan *core.Plan) {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	var group sync.WaitGroup
	for i := range plan.Services {
		at := slices.IndexFunc(set.Services, func(d core.Declared) bool { return d.Name == plan.Services[i].Service })
		if at < 0 || set.Services[at].Scale == nil {
			continue
		}
		group.Go(func() {
			plan.Services[i].Warnings = append(plan.Services[i].Warnings, h.queryWarnings(ctx, set.Services[at].Scale)...)
		})
	}
	group.Wait()
}

func (h Sets) queryWarnings(ctx context.Context, spec *core.ScaleSpec) (warnings []string) {
	check := func(kind, name string, m *core.Measured) {
		if m.Measure != core.MeasureQuery {
			return
		}
		answer, err := h.Query(ctx, core.MetricsQuery{
			Text: m.Query, Target: m.Source, At: h.Now(), Window: checkWindow, Step: checkWindow,
		})
		switch code := core.CodeOf(err); {
		case code == core.CodeInvalid, code == core.CodeNotFound:
			warnings = append(warnings, fmt.Sprintf("scale, %s %q: %s", kind, name, err))
		case len(answer.Series) > 1:
			warnings = append(warnings,
				fmt.Sprintf("scale, %s %q: the query returns %d series instead of one number: use sum(…)",
					kind, name, len(answer.Series)))
		}
	}
	for i := range spec.Targets {
		check("target", spec.Targets[i].Name, &spec.Targets[i].Measured)
	}
	for i := range spec.Steps {
		check("step", spec.Steps[i].Name, &spec.Steps[i].Measured)
	}
	return warnings
}
