package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/instarhq/instar/core"
)

type planInput struct {
	PlanInput
	Body struct {
		Set core.Set `json:"set"`
	}
}

type applyInput struct {
	WriteInput
	Body struct {
		Set core.Set `json:"set"`
		// Expect has the Seq of each service that the plan was made for.
		Expect map[string]uint64 `json:"expect,omitempty" doc:"Refuse with conflict if a named service is no longer at this seq"`
	}
}

func (s *server) registerApply(api huma.API) {
	huma.Register(api, op(http.MethodPost, "/v1/plan", "plan", "Changes that applying a set would make"),
		func(ctx context.Context, in *planInput) (*output[core.Plan], error) {
			plan, err := s.Operations.Plan(ctx, s.meta(ctx, in.write(), "service.apply"), in.Body.Set)
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			s.checkQueries(ctx, &in.Body.Set, &plan)
			return &output[core.Plan]{Body: plan}, nil
		})
	huma.Register(api, op(http.MethodPost, "/v1/apply", "apply", "Declare services; each change begins a rollout"),
		func(ctx context.Context, in *applyInput) (*applied, error) {
			a, err := s.Operations.Apply(ctx, s.meta(ctx, in.WriteInput, "service.apply"), in.Body.Set, in.Body.Expect)
			return s.applied(ctx, a, err)
		})
}

const (
	// checkTime is the timeout for the check of queries in a plan.
	checkTime = 2 * time.Second
	// checkWindow is the maximum age of a query's newest sample.
	checkWindow = 2 * time.Minute
)

// checkQueries adds a warning to a plan for each query that automatic scaling cannot use. The metrics targets check them, because only they
// know the language. Missing data causes no warning, as a new service has none.
func (s *server) checkQueries(ctx context.Context, set *core.Set, plan *core.Plan) {
	if s.Query == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	var group sync.WaitGroup
	for i := range plan.Services {
		at := slices.IndexFunc(set.Services, func(d core.Declared) bool { return d.Name == plan.Services[i].Service })
		if at < 0 || set.Services[at].Scale == nil {
			continue
		}
		group.Go(func() {
			plan.Services[i].Warnings = append(plan.Services[i].Warnings, s.queryWarnings(ctx, set.Services[at].Scale)...)
		})
	}
	group.Wait()
}

func (s *server) queryWarnings(ctx context.Context, spec *core.ScaleSpec) (warnings []string) {
	check := func(kind, name string, m *core.Measured) {
		if m.Measure != core.MeasureQuery {
			return
		}
		answer, err := s.Query(ctx, core.MetricsQuery{Text: m.Query, Target: m.Source, At: s.Now(), Window: checkWindow, Step: checkWindow})
		switch code := core.CodeOf(err); {
		case code == core.CodeInvalid, code == core.CodeNotFound:
			warnings = append(warnings, fmt.Sprintf("scale, %s %q: %s", kind, name, err))
		case len(answer.Series) > 1:
			warnings = append(warnings, fmt.Sprintf("scale, %s %q: the query returns %d series instead of one number: use sum(…)", kind, name, len(answer.Series)))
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
