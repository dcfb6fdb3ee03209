package scale

import "github.com/instarhq/instar/core"

// During a canary each of the two revisions has the desired count, and one of them gets all traffic when the canary
// ends. So a reading has the instances of one revision, and the load that these would have alone.

// withCanary adds the load of a canary to the reading of the revision that serves. Requests of all revisions are in it
// already.
func (p *Population) withCanary(r Reading, m core.ScaleMeasure, seen []observed) Reading {
	if m == core.MeasureRequests || m == core.MeasureInFlight {
		return r
	}
	var canaries []observed
	var requests, canaryRequests float64
	for _, o := range seen {
		if o.canary {
			o.serves = true
			canaries = append(canaries, o)
		}
		switch {
		case !isLoad(o.mean.Requests):
		case o.canary:
			canaryRequests += o.mean.Requests
		case o.serves:
			requests += o.mean.Requests
		}
	}
	canary := p.read(m, canaries)
	if canaryRequests == 0 || !canary.known() {
		return r
	}
	// CPU time follows the requests, but a sum would count twice what instances use without any. Memory and latency do
	// not add up.
	if m == core.MeasureCPU && requests > 0 {
		r.Load += min(canary.Load, r.Load*canaryRequests/requests)
	}
	if !r.known() || canary.Load*float64(r.Instances) > r.Load*float64(canary.Instances) {
		return canary
	}
	return r
}
