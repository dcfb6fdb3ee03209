package telemetry

import (
	"fmt"
	"net/http"
	"runtime"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Telemetry holds the metrics of a node. Create it with New, and give it its Sources with Attach.
// Safe for concurrent use.
type Telemetry struct {
	registry *prometheus.Registry
	sources  atomic.Pointer[Sources]

	api      apiMetrics
	store    storeMetrics
	drivers  driverMetrics
	outcomes outcomeMetrics
}

// New returns the metrics of a node. Until Attach is called, it exports only those of the process.
func New(version string) (*Telemetry, error) {
	t := &Telemetry{
		registry: prometheus.NewRegistry(),
		api:      newAPIMetrics(), store: newStoreMetrics(), drivers: newDriverMetrics(), outcomes: newOutcomeMetrics(),
	}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "instar_build_info", Help: "Always 1; the labels say which instard runs.",
		ConstLabels: prometheus.Labels{"version": version, "goversion": runtime.Version()},
	})
	build.Set(1)
	all := []prometheus.Collector{
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), build,
		&collector{t},
	}
	all = append(all, t.api.all()...)
	all = append(all, t.store.all()...)
	all = append(all, t.drivers.all()...)
	all = append(all, t.outcomes.all()...)
	for _, c := range all {
		if err := t.registry.Register(c); err != nil {
			return nil, fmt.Errorf("metrics: %w", err)
		}
	}
	return t, nil
}

// Attach sets the sources that are read at each scrape.
func (t *Telemetry) Attach(s Sources) { t.sources.Store(&s) }

// Detach removes the sources, before the store and the drivers that they read are closed.
func (t *Telemetry) Detach() { t.sources.Store(nil) }

// Gatherer returns the current values of all metrics.
func (t *Telemetry) Gatherer() prometheus.Gatherer { return t.registry }

// Handler answers scrapes in the formats of Prometheus. It answers at most three at the same time, because each one
// goes through the whole state.
func (t *Telemetry) Handler() http.Handler {
	return promhttp.HandlerFor(t.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: 3, ErrorHandling: promhttp.ContinueOnError,
	})
}
