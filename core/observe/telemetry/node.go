package telemetry

import "time"

var (
	nodeIsReady = gauge("instar_node_ready",
		"Whether this node's replica has caught up and a leader is known, as /readyz says.")
	heartbeatAge = gauge("instar_heartbeat_acknowledged_age_seconds",
		"Time since this node sent the last heartbeat that the leader has confirmed.")
	certificateEnd = gauge("instar_certificate_expiry_timestamp_seconds",
		"When a certificate that this node uses expires: its own (node), or that of the newest authority (ca).",
		"certificate")
	driverIsHealthy = gauge("instar_driver_healthy", "Whether a target of this node is healthy.", "kind",
		"driver", "target")
	driverLaunches = counter("instar_driver_launches_total",
		"Processes of a target's driver that this instard has started. One that was running when instard started is "+
			"not counted.", "kind", "driver", "target")
	driverIncidents = counter("instar_driver_failures_total",
		"How often the driver of a target failed: its process ended, hung or did not start.", "kind", "driver", "target")
	driverCores = gauge("instar_driver_capacity_cpu_cores",
		"Cores that a compute target reports; 0: it reports none.", "driver", "target")
	driverMemory = gauge("instar_driver_capacity_memory_bytes",
		"Memory that a compute target reports; 0: it reports none.", "driver", "target")
)

// addNodeMetrics adds the metrics of this node. Every node exports its own.
func (o output) addNodeMetrics(s *Sources) {
	o.addBool(nodeIsReady, s.Ready() == "")
	if at := s.Acknowledged(); !at.IsZero() {
		o.add(heartbeatAge, time.Since(at).Seconds())
	}
	for what, end := range s.Certificates() {
		o.addTime(certificateEnd, end, what)
	}
	for _, d := range s.Drivers() {
		kind := string(d.Kind)
		o.addBool(driverIsHealthy, d.Healthy, kind, d.Driver, d.Name)
		o.add(driverLaunches, float64(d.Launches), kind, d.Driver, d.Name)
		o.add(driverIncidents, float64(d.Failures), kind, d.Driver, d.Name)
		if kind == "compute" {
			o.add(driverCores, float64(d.Capacity.CPU)/1000, d.Driver, d.Name)
			o.add(driverMemory, float64(d.Capacity.Memory), d.Driver, d.Name)
		}
	}
}
