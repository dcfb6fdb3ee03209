package telemetry

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// apiMetrics are updated by each request of the API.
type apiMetrics struct {
	requests  *prometheus.CounterVec
	duration  *prometheus.HistogramVec
	refusals  *prometheus.CounterVec
	forwarded *prometheus.CounterVec
}

func newAPIMetrics() apiMetrics {
	return apiMetrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_api_requests_total",
			Help: "Requests that clients have sent to this node, by operation of the API and status.",
		}, []string{"operation", "code"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "instar_api_request_duration_seconds", Help: "Time until a request was answered, without streams.",
			Buckets: []float64{.001, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
		}, []string{"operation"}),
		refusals: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_api_refusals_total",
			Help: "Requests that were refused because of who sent them: unauthenticated, denied, or limited after " +
				"too many refusals.",
		}, []string{"reason"}),
		forwarded: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "instar_api_forwarded_total",
			Help: "Requests that this node has forwarded to the leader, by the status of the answer; error if there was none.",
		}, []string{"code"}),
	}
}

func (m *apiMetrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.requests, m.duration, m.refusals, m.forwarded}
}

var refusalReasons = map[int]string{401: "unauthenticated", 403: "denied", 429: "limited"}

// Request records an answered request of the API. operation is an operation id of the OpenAPI document. stream means
// that the answer was a stream, whose duration the client decides.
func (t *Telemetry) Request(operation string, status int, took time.Duration, stream bool) {
	t.api.requests.WithLabelValues(operation, strconv.Itoa(status)).Inc()
	if reason, refused := refusalReasons[status]; refused {
		t.api.refusals.WithLabelValues(reason).Inc()
	}
	if !stream {
		t.api.duration.WithLabelValues(operation).Observe(took.Seconds())
	}
}

// Forwarded records a request that was forwarded to the leader. status is 0 if no answer came.
func (t *Telemetry) Forwarded(status int) {
	code := "error"
	if status != 0 {
		code = strconv.Itoa(status)
	}
	t.api.forwarded.WithLabelValues(code).Inc()
}
