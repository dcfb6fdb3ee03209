package statusapi

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/server/route"
	"github.com/instarhq/instar/core/spec"
)

// Metrics has the operations that return metrics and diagnostics.
type Metrics struct {
	// answers with the metrics of this node
	Own         http.Handler
	Query       func(ctx context.Context, q core.MetricsQuery) (core.MetricsAnswer, error) // asks the metrics targets
	Diagnostics func(ctx context.Context, w io.Writer) error                               // writes the diagnostics bundle
	Now         func() time.Time
}

type metricsQueryInput struct {
	Query  string    `query:"query" required:"true" minLength:"1" maxLength:"16384" doc:"In the language of the target, such as PromQL"`
	Window string    `query:"window" default:"1h" maxLength:"32" doc:"Length of the period: 90s, 24h"`
	Step   string    `query:"step" maxLength:"32" doc:"Time between samples: 15s, 5m. Empty: the target decides"`
	At     time.Time `query:"at" doc:"End of the period; default: now"`
	Target string    `query:"target" maxLength:"128" doc:"Name of the metrics target, or DRIVER/NAME. Empty: any that has data"`

	window, step time.Duration
}

// Resolve implements huma.Resolver.
func (in *metricsQueryInput) Resolve(huma.Context) []error {
	for _, d := range []struct {
		name, text string
		into       *time.Duration
	}{{"window", in.Window, &in.window}, {"step", in.Step, &in.step}} {
		if d.text == "" {
			continue
		}
		var err error
		*d.into, err = spec.ParseDuration(d.text)
		if err != nil || *d.into <= 0 {
			return []error{
				&huma.ErrorDetail{Location: "query." + d.name, Message: "expected a duration such as 90s or 24h", Value: d.text},
			}
		}
	}
	return nil
}

// Routes returns the operations.
func (h Metrics) Routes() []route.Route {
	return []route.Route{
		route.Raw(route.Operation{
			ID: "metrics", Path: "GET /metrics",
			Summary: "Metrics of this node in Prometheus' formats",
			Roles:   route.Everyone, Scope: route.WholeCluster,
		}, h.own),
		// instar does not know the language of a query, so it cannot limit one to services.
		route.JSON(route.Operation{
			ID: "query-metrics", Path: "GET /v1/metrics/query",
			Summary: "Query the metrics targets of any node",
			Roles:   route.Everyone, Scope: route.WholeCluster,
		}, h.query),
		route.Stream(route.Operation{
			ID: "debug", Path: "GET /v1/debug",
			Summary: "This node's diagnostics without secrets, as a gzipped tar",
			Roles:   route.Admins, Scope: route.WholeCluster,
			HandsOut: core.VerbDownloadDiagnostics,
		}, func(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
			return route.Download(ctx, "the diagnostics of the node", "application/gzip", h.Diagnostics)
		}),
	}
}

func (h Metrics) own(context.Context, *struct{}) (*huma.StreamResponse, error) {
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		r, w := humago.Unwrap(ctx)
		h.Own.ServeHTTP(w, r)
	}}, nil
}

func (h Metrics) query(ctx context.Context, in *metricsQueryInput) (core.MetricsAnswer, error) {
	q := core.MetricsQuery{Text: in.Query, Target: in.Target, At: in.At, Window: in.window, Step: in.step}
	if q.At.IsZero() {
		q.At = h.Now()
	}
	return h.Query(ctx, q)
}
