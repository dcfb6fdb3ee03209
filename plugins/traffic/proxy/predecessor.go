package proxy

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/sdk"
)

// commandTimeout bounds how long a change waits for the previous process to apply it.
const commandTimeout = 5 * time.Second

// silenceLimit is how long the previous process may not answer. Then the link is closed, so that a process that hangs
// does not block all changes. If it continues later, it drains alone.
const silenceLimit = time.Minute

// predecessor is the previous process, while it drains. Its open connections may still bring requests, so it must apply
// every change, and its requests in flight are part of observations.
type predecessor struct {
	link    *handover.Link
	logger  hclog.Logger
	asking  sync.Mutex // one command at a time
	number  uint64     // of the latest command
	silent  time.Time  // since when commands have timed out; zero: the latest one was answered
	reports chan report
	gone    chan struct{} // closed when it has ended

	generations  generations // guarded by Driver.mu; nil unless the process is limited
	knowsFilters bool        // guarded by Driver.mu

	mu   sync.Mutex
	last map[string]sdk.Observation // its latest observation of each route, for the counters after its end
}

func newPredecessor(link *handover.Link, logger hclog.Logger) *predecessor {
	p := &predecessor{
		link: link, logger: logger, reports: make(chan report, 16), gone: make(chan struct{}),
		last: make(map[string]sdk.Observation),
	}
	go p.listen()
	return p
}

// listen receives reports until the process has ended.
func (p *predecessor) listen() {
	defer close(p.gone)
	for {
		var r report
		if err := p.link.Receive(&r); err != nil {
			_ = p.link.Close()
			return
		}
		p.record(r)
		if r.Last != nil {
			continue
		}
		select {
		case p.reports <- r:
		default: // of a command that has timed out
		}
	}
}

// record stores the observations of a report. Reports arrive in order, so the latest one counts.
func (p *predecessor) record(r report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.Observation != nil {
		p.last[r.Observation.Route] = *r.Observation
	}
	if r.Last != nil {
		p.last = r.Last
	}
}

// ask sends a command and waits for its report. ok is false if the process has ended.
func (p *predecessor) ask(o command) (r report, ok bool, err error) {
	p.asking.Lock()
	defer p.asking.Unlock()
	p.number++
	o.Number = p.number
	if p.link.SendWithin(commandTimeout, o) != nil {
		<-p.gone
		return r, false, nil
	}
	timer := time.NewTimer(commandTimeout)
	defer timer.Stop()
	for {
		select {
		case r = <-p.reports:
			if r.Number == o.Number { // otherwise it answers a command that has timed out
				p.silent = time.Time{}
				return r, true, nil
			}
		case <-p.gone:
			return r, false, nil
		case <-timer.C:
			p.noteSilence()
			return r, false, sdk.Unavailable(time.Second,
				"the previous process of the proxy does not answer; its open connections may still use the old routes")
		}
	}
}

// noteSilence records a command that has timed out, and closes the link after silenceLimit.
func (p *predecessor) noteSilence() {
	if p.silent.IsZero() {
		p.silent = time.Now()
	}
	if time.Since(p.silent) > silenceLimit {
		p.logger.Error("the previous process does not answer; its connections are not observed any more", "for", silenceLimit)
		_ = p.link.Close() // listen notices it
	}
}

// observe reads one route of the previous process. After its end, the counters stay, and nothing is in flight.
func (p *predecessor) observe(id string) (o sdk.Observation, found bool, err error) {
	r, running, err := p.ask(command{Observe: id})
	switch {
	case err != nil:
		return o, false, err
	case !running:
		p.mu.Lock()
		defer p.mu.Unlock()
		o, found = p.last[id]
		return finalCounters(o), found, nil
	case r.Error != "":
		return o, false, sdk.Unavailable(time.Second, "%s", r.Error)
	case r.Observation == nil:
		return o, false, nil
	}
	return *r.Observation, true, nil
}

// finalCounters reduces an observation to its counters, after its process has ended.
func finalCounters(o sdk.Observation) sdk.Observation {
	left := sdk.Observation{
		Route: o.Route, Generation: o.Generation, Unserved: o.Unserved, Outcomes: finalOutcomes(o.Outcomes),
	}
	for _, e := range append(endpointsOf(o), o.Draining...) {
		e.InFlight, e.Latency = 0, sdk.Latency{}
		e.Outcomes = finalOutcomes(e.Outcomes)
		left.Draining = append(left.Draining, e)
	}
	return left
}

// finalOutcomes counts the requests that waited at the last observation as cancelled. Their real end is unknown.
func finalOutcomes(last *sdk.Outcomes) *sdk.Outcomes {
	if last == nil {
		return nil
	}

	final := *last
	final.Cancelled += final.Waiting
	final.Waiting, final.Recent = 0, 0
	return &final
}

// forward sends a command to the previous process, if there is one.
func (d *Driver) forward(o command) error {
	if d.predecessor == nil {
		return nil
	}
	if o.Apply != nil && !d.predecessor.knowsFilters && len(o.Apply.Needs()) > 0 {
		o = closeRoute(*o.Apply)
	}
	if o.Apply != nil && d.predecessor.generations != nil {
		o.Apply = d.predecessor.generations.raise(*o.Apply)
	}
	r, _, err := d.predecessor.ask(o)
	if err == nil && r.Error != "" {
		err = sdk.Unavailable(time.Second, "%s", r.Error)
	}
	return err
}

// closeRoute returns the command for a process that would serve a route without its filters. The route stays there
// without pools, so that no other one gets its requests. The refusal ends the connection, and the client comes here.
func closeRoute(r sdk.Route) command {
	r.Filters, r.Pools = nil, nil
	if len(r.Needs()) > 0 { // it knows no wildcards, either
		return command{Remove: &removal{r.ID, r.Generation, r.Drain}}
	}
	return command{Apply: &r}
}
