package proxy

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/handover"
	"github.com/instarhq/instar/plugins/traffic/proxy/route"
	"github.com/instarhq/instar/sdk"
)

// linkFormat is the version of the protocol between two processes. A process with another version refuses the takeover
// and continues to serve.
const linkFormat = 1

// The protocol: the new process sends hello; the old one sends an offer and one socket for each listener; the new one
// sends serving; the old one sends retired. Then the new one sends commands until the old one has ended.
type (
	hello struct {
		Format int `json:"format"`
	}
	offer struct {
		Refusal   string                    `json:"refusal,omitempty"`
		State     json.RawMessage           `json:"state"`
		Listeners []string                  `json:"listeners"`
		Holds     map[string]sdk.HoldLimits `json:"holds,omitempty"`   // with the time that is left
		Filters   bool                      `json:"filters,omitempty"` // the process knows filters and wildcards
	}
	serving struct{}
	retired struct{}
)

// awaitSuccessor waits for a process that takes over.
func (d *Driver) awaitSuccessor(door *handover.Listener) {
	for {
		link, err := door.Accept()
		if err != nil {
			return // closed
		}
		if err := d.handOver(link); err != nil {
			d.logger.Warn("a takeover by another process has failed", "error", err)
			_ = link.Close()
			continue
		}
		go d.followSuccessor(link)
		return
	}
}

// handOver sends the state and the listening sockets to the process at the other end of the link. Changes wait during
// that time, requests do not.
func (d *Driver) handOver(link *handover.Link) error {
	link.SetTimeout(startTimeout)
	var h hello
	if err := link.Receive(&h); err != nil {
		return err
	}
	if h.Format != linkFormat {
		refusal := offer{Refusal: "the running process has another version and cannot hand over; end it first"}
		return errors.Join(errors.New("it has another version"), link.Send(refusal))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkUsable(); err != nil {
		return err
	}
	if err := d.sendOffer(link); err != nil {
		return err
	}
	if err := link.Receive(&serving{}); err != nil {
		return err
	}
	d.logger.Info("another process has taken over; draining")
	if err := handover.MarkDraining(d.launchDir); err != nil {
		d.logger.Warn("the daemon may end this process before its connections have ended", "error", err)
	}
	d.ways.Leave(d.wantedWays())
	d.superseded = true
	d.server.Retire()
	d.names.Serve(nil)
	_ = d.control.Close()
	_ = d.lock.Release()
	d.probes.Changed()
	link.SetTimeout(0)
	_ = link.Send(retired{}) // from here on there is no rollback; followSuccessor notices if the other process has ended
	return nil
}

func (d *Driver) sendOffer(link *handover.Link) error {
	encoded, err := json.Marshal(d.state)
	if err != nil {
		return err
	}
	o := offer{State: encoded, Filters: true, Holds: make(map[string]sdk.HoldLimits)}
	for id, r := range d.routes {
		if limits, left := r.Held(); left > 0 {
			o.Holds[id] = sdk.HoldLimits{Requests: limits.Requests, Timeout: left}
		}
	}
	sockets := make([]*net.TCPListener, 0, len(d.listeners))
	for address, p := range d.listeners {
		if p.listener != nil {
			o.Listeners = append(o.Listeners, address)
			sockets = append(sockets, p.listener.Socket())
		}
	}
	if err := link.Send(o); err != nil {
		return err
	}
	for _, ln := range sockets {
		if err := link.SendSocket(ln); err != nil {
			return err
		}
	}
	return nil
}

// command is a change or a query that a process sends to the previous one, whose open connections must follow the
// change.
type command struct {
	Number  uint64     `json:"number"`
	Apply   *sdk.Route `json:"apply,omitempty"`
	Remove  *removal   `json:"remove,omitempty"`
	Hold    *holding   `json:"hold,omitempty"`
	Release string     `json:"release,omitempty"`
	Observe string     `json:"observe,omitempty"`
}

type removal struct {
	Route      string        `json:"route"`
	Generation uint64        `json:"generation"`
	Drain      time.Duration `json:"drain"`
}

type holding struct {
	Route  string         `json:"route"`
	Limits sdk.HoldLimits `json:"limits"`
}

// report is the answer to a command, or the final message of a process.
type report struct {
	Number      uint64                     `json:"number"` // of the command
	Error       string                     `json:"error,omitempty"`
	Observation *sdk.Observation           `json:"observation,omitempty"`
	Last        map[string]sdk.Observation `json:"last,omitempty"`
}

// followSuccessor executes the commands of the process that has taken over until this one has drained, and then ends
// this one.
func (d *Driver) followSuccessor(link *handover.Link) {
	var sending sync.Mutex
	send := func(r report) error {
		sending.Lock()
		defer sending.Unlock()
		return link.Send(r)
	}
	left := make(chan struct{})
	go func() {
		defer close(left)
		for {
			var o command
			if link.Receive(&o) != nil {
				return
			}
			r := d.execute(o)
			r.Number = o.Number
			if send(r) != nil {
				return
			}
		}
	}()
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		d.awaitDrained()
	}()
	select {
	case <-drained:
		_ = send(report{Last: d.finalObservations()}) // fails if the other process has ended
	case <-left:
		deadline := time.AfterFunc(d.drainAlone(), d.server.CloseAll)
		<-drained
		deadline.Stop()
	}
	_ = link.Close()
	<-left
	d.exit()
}

// drainAlone refuses further requests, because the new process has ended and its routes may have changed. Requests in
// flight continue, at most for the returned time.
func (d *Driver) drainAlone() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, r := range d.routes {
		spec := d.state.Routes[id]
		spec.Pools = nil
		r.Apply(spec, r.Options())
	}
	if d.predecessor != nil {
		_ = d.predecessor.link.Close() // it gets no changes any more, so it must drain alone, too
	}
	d.server.CloseIdle()
	return d.longestDrain()
}

// awaitDrained waits until no client is connected and the previous process has ended. There is no time limit: a
// connection ends when its client or its instance ends it, or at the drain deadline of its endpoint.
func (d *Driver) awaitDrained() {
	d.mu.Lock()
	before := d.predecessor
	d.mu.Unlock()
	_ = d.server.Drained(context.Background()) // fails only when its context ends
	d.awaitWays()
	d.awaitCounted()
	if before != nil {
		<-before.gone
	}
}

// awaitCounted waits a moment until requests whose clients have disconnected are counted.
func (d *Driver) awaitCounted() {
	for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); <-time.After(time.Millisecond) {
		inFlight := 0
		d.mu.Lock()
		for id := range d.routes {
			o, _ := d.observe(id)
			for _, e := range append(endpointsOf(o), o.Draining...) {
				inFlight += e.InFlight
			}
		}
		d.mu.Unlock()
		if inFlight == 0 {
			return
		}
	}
}

// longestDrain returns the longest drain time of all routes.
func (d *Driver) longestDrain() (longest time.Duration) {
	if len(d.removed) > 0 {
		longest = route.DefaultDrain // their own deadlines have begun already
	}
	for _, r := range d.state.Routes {
		if r.Drain <= 0 {
			r.Drain = route.DefaultDrain
		}
		longest = max(longest, r.Drain)
	}
	return longest
}

func (d *Driver) finalObservations() map[string]sdk.Observation {
	d.mu.Lock()
	defer d.mu.Unlock()
	last := make(map[string]sdk.Observation)
	for id := range d.routes {
		if o, ok, _ := d.observeAll(id); ok { // the previous process has ended, so there is no error
			last[id] = o
		}
	}
	return last
}

// execute carries out a command of the new process.
func (d *Driver) execute(o command) (r report) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case o.Apply != nil:
		d.applyForwarded(*o.Apply)
	case o.Remove != nil:
		spec := d.state.Routes[o.Remove.Route]
		d.state = d.stateWithout(o.Remove.Route, o.Remove.Generation)
		d.removeRoute(o.Remove.Route, spec, o.Remove.Drain)
	case o.Hold != nil:
		if route := d.routes[o.Hold.Route]; route != nil {
			route.Hold(o.Hold.Limits)
		}
	case o.Release != "":
		if route := d.routes[o.Release]; route != nil {
			route.Release()
		}
	case o.Observe != "":
		switch seen, ok, err := d.observeAll(o.Observe); {
		case err != nil:
			r.Error = err.Error()
		case ok:
			r.Observation = &seen
		}
		return r
	}
	if err := d.forward(o); err != nil {
		r.Error = err.Error()
	}
	return r
}

// applyForwarded applies a route that the new process has checked and saved.
func (d *Driver) applyForwarded(spec sdk.Route) {
	old, existed := d.state.Routes[spec.ID]
	if existed && reflect.DeepEqual(old, spec) { // not by generation: another cluster may have a lower one
		return
	}
	d.state.Routes[spec.ID] = spec
	if d.routes[spec.ID] == nil {
		d.routes[spec.ID] = route.New(spec.ID)
	}
	d.routes[spec.ID].Apply(spec, d.optionsOf(spec))
	for _, address := range slices.Compact([]string{spec.Listen, old.Listen}) {
		d.updateListener(address)
	}
	d.pruneUnused()
}
