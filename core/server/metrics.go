package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/spec"
)

// Observer is called for every answered request. It must return immediately.
type Observer interface {
	// Request gets the id of the operation, or "unknown". stream: the duration depended on the client.
	Request(operation string, status int, took time.Duration, stream bool)
}

// streams are the operations whose duration depends on the client or on the size of the data.
var streams = map[string]bool{
	"watch": true, "events": true, "instance-logs": true, "download-snapshot": true, "export": true, "debug": true, "restore": true,
}

func (s *server) registerMetrics(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/metrics", "metrics", "Metrics of this node in Prometheus' formats"),
		func(ctx context.Context, _ *struct{}) (*huma.StreamResponse, error) {
			if s.Metrics == nil {
				return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this API has no metrics"))
			}
			return &huma.StreamResponse{Body: func(hctx huma.Context) {
				r, w := humago.Unwrap(hctx)
				s.Metrics.ServeHTTP(w, r)
			}}, nil
		})
}

// observeAnswer wraps a response writer. The returned end reports the answer to the observer.
func (s *server) observeAnswer(w http.ResponseWriter, operation string) (wrapped http.ResponseWriter, end func()) {
	if s.Observer == nil {
		return w, func() {}
	}
	seen := &statusWriter{ResponseWriter: w, status: http.StatusOK}
	began := time.Now()
	return seen, func() { s.Observer.Request(operation, seen.status, time.Since(began), streams[operation]) }
}

// statusWriter remembers the status of an answer.
type statusWriter struct {
	http.ResponseWriter
	status int
	sent   bool
}

// WriteHeader implements http.ResponseWriter.
func (w *statusWriter) WriteHeader(status int) {
	if !w.sent && status >= http.StatusOK {
		w.status, w.sent = status, true
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *statusWriter) Write(data []byte) (int, error) {
	w.sent = true
	return w.ResponseWriter.Write(data)
}

// Flush implements http.Flusher.
func (w *statusWriter) Flush() { _ = http.NewResponseController(w.ResponseWriter).Flush() }

// Unwrap is for http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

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
		if *d.into, err = spec.ParseDuration(d.text); err != nil || *d.into <= 0 {
			return []error{&huma.ErrorDetail{Location: "query." + d.name, Message: "expected a duration such as 90s or 24h", Value: d.text}}
		}
	}
	return nil
}

func (s *server) registerMetricsQuery(api huma.API) {
	huma.Register(api, op(http.MethodGet, "/v1/metrics/query", "query-metrics", "Query the metrics targets of any node"),
		func(ctx context.Context, in *metricsQueryInput) (*output[core.MetricsAnswer], error) {
			if s.Query == nil {
				return nil, s.problem(ctx, core.Errorf(core.CodeUnsupported, "this API has no metrics targets"))
			}
			at := in.At
			if at.IsZero() {
				at = s.Now()
			}
			answer, err := s.Query(ctx, core.MetricsQuery{Text: in.Query, Target: in.Target, At: at, Window: in.window, Step: in.step})
			if err != nil {
				return nil, s.problem(ctx, err)
			}
			return &output[core.MetricsAnswer]{Body: answer}, nil
		})
}
