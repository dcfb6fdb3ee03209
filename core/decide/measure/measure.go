// Package measure stores the load of instances. It never enters the log: every node keeps its measurements of the last
// hour, and answers queries for them.
package measure

import "time"

// Step is the distance between points. Points are at multiples of Step, so all nodes have the same ones.
const Step = 5 * time.Second

// Keep is the time for which a node keeps its points.
const Keep = time.Hour

// Fine is the age up to which points are a Step apart. Older points are a minute apart.
const Fine = 15 * time.Minute

// Point has the measurements of one instance from At-Step to At. If it is older than Fine, it has the mean of the
// minute that ends at At. A field without a measurement is NaN: requests of an instance without a route, CPU if the
// driver does not measure it, and requests if one of the sending nodes did not report.
type Point struct {
	At       time.Time
	CPU      float64 // cores
	Memory   float64 // bytes
	Requests float64 // answered or failed, per second
	Errors   float64 // 5xx responses and transport errors among them
	InFlight float64 // open requests or connections
	Latency  float64 // 99th percentile in seconds
}

// Instance is the load of an instance. The oldest point is the first.
type Instance struct {
	ID       string
	Service  string
	Revision int
	Node     string // where it runs
	Points   []Point
}

// Load is the load of some services.
type Load struct {
	Instances []Instance
	// Unserved has the requests that failed without reaching an instance, oldest first, for the services that had any.
	Unserved map[string][]Rate
	// Missing are the nodes that did not answer, with the reason. The load of their instances, and the traffic that they
	// send, is missing or incomplete in Instances.
	Missing map[string]string
	// Latencies are those of revisions, by service, if they were asked for.
	Latencies map[string]map[int]*Histogram
}

// PartialError describes why a number may be too small.
type PartialError struct{ Reason string }

// Error implements error.
func (p *PartialError) Error() string { return p.Reason }
