package telemetry

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metric describes one metric whose value is read from the Sources at each scrape.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// descriptions are those of all metrics that gauge and counter have declared, for Describe.
var descriptions []*prometheus.Desc

func gauge(name, help string, labels ...string) metric {
	return newMetric(prometheus.GaugeValue, name, help, labels)
}

func counter(name, help string, labels ...string) metric {
	return newMetric(prometheus.CounterValue, name, help, labels)
}

func newMetric(kind prometheus.ValueType, name, help string, labels []string) metric {
	m := metric{desc: prometheus.NewDesc(name, help, labels, nil), kind: kind}
	descriptions = append(descriptions, m.desc)
	return m
}

// output receives the values of one scrape.
type output chan<- prometheus.Metric

func (o output) add(m metric, value float64, labels ...string) {
	o <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
}

// addBool adds 1 for true and 0 for false.
func (o output) addBool(m metric, on bool, labels ...string) {
	value := 0.0
	if on {
		value = 1
	}
	o.add(m, value, labels...)
}

// addTime adds a time as seconds since 1970. It adds nothing for the zero time.
func (o output) addTime(m metric, at time.Time, labels ...string) {
	if !at.IsZero() {
		o.add(m, float64(at.UnixMilli())/1000, labels...)
	}
}

// collector exports the metrics whose values are read from the Sources.
type collector struct{ telemetry *Telemetry }

// Describe implements prometheus.Collector.
func (c *collector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range descriptions {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(metrics chan<- prometheus.Metric) {
	s := c.telemetry.sources.Load()
	if s == nil {
		return
	}
	o := output(metrics)
	o.addStoreMetrics(s.Store())
	o.addNodeMetrics(s)
	o.addAddresses(s.View())
	o.addCopies(s.Copies())
	if s.Leads() {
		o.addClusterMetrics(s)
	}
}
