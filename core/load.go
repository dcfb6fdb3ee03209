package core

import "time"

// Load is the current load of instances. Any node can answer it, and it is never stored.
type Load struct {
	At        time.Time      `json:"at"`
	Services  []ServiceLoad  `json:"services"`
	Instances []InstanceLoad `json:"instances"`
	// Missing are the nodes that did not answer, with the reason: the usage of their instances, and the traffic that they
	// send, is not measured.
	Missing map[string]string `json:"missing,omitempty"`
}

// ServiceLoad is that of all instances of a service together.
type ServiceLoad struct {
	Service   string `json:"service"`
	Instances int    `json:"instances"`
	Figures
}

// InstanceLoad is that of one instance.
type InstanceLoad struct {
	Instance string `json:"instance"`
	Service  string `json:"service"`
	Revision int    `json:"revision"`
	Node     string `json:"node"`
	Figures
}

// Figures are the newest measurements. Missing ones were not measured.
type Figures struct {
	CPU      *float64 `json:"cpu,omitempty"`       // cores
	Memory   *float64 `json:"memory,omitempty"`    // bytes
	Requests *float64 `json:"requests,omitempty"`  // a second, over all routes
	Errors   *float64 `json:"errors,omitempty"`    // of these: 5xx answers and transport errors
	InFlight *float64 `json:"in_flight,omitempty"` // requests, or connections
	Latency  *float64 `json:"latency,omitempty"`   // seconds that 99 of 100 requests stay under
}

// LoadHistory is the load of a service during a period.
type LoadHistory struct {
	Service string      `json:"service"`
	From    time.Time   `json:"from"`
	To      time.Time   `json:"to"`
	Points  []LoadPoint `json:"points"` // oldest first; a time without measurements has no point
	// Step is the largest distance between two points. A larger one is a gap.
	Step Duration `json:"step"`
	// Missing are the nodes that did not answer, with the reason.
	Missing map[string]string `json:"missing,omitempty"`
}

// LoadPoint is the load of all instances of a service together, at one time.
type LoadPoint struct {
	At time.Time `json:"at"`
	Figures
}
