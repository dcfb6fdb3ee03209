package proxy

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/instarhq/instar/plugins/traffic/proxy/front"
	"github.com/instarhq/instar/sdk"
)

// idleTime is how long idle connections stay open, so that their next response can tell the client to close.
const idleTime = time.Second

// departure ends the traffic of a node that leaves the cluster: the balancers' checks fail for some time, so that they
// send nothing more, and then the listeners close.
type departure struct {
	cancel context.CancelFunc // nil: the node does not leave
	over   bool               // the listeners are closed, and none opens until the departure is cancelled
}

// setLeaving begins or cancels the departure, according to the settings. d.mu must be held.
func (d *Driver) setLeaving(settings *front.Settings) {
	if settings.Departure.Leaving == (d.departure.cancel != nil) {
		return
	}
	if !settings.Departure.Leaving {
		d.departure.cancel()
		d.departure = departure{}
		d.openMissingListeners()
		return
	}
	grace := settings.CheckGrace
	if settings.Departure.CheckPath == "" {
		grace = 0 // there are no checks that could fail
	}
	ctx, cancel := context.WithCancel(context.Background())
	d.departure.cancel = cancel
	go d.closeListenersAfter(ctx, grace)
}

// closeListenersAfter closes the listeners after grace. Requests in flight continue, and idle connections are closed.
func (d *Driver) closeListenersAfter(ctx context.Context, grace time.Duration) {
	select {
	case <-time.After(grace):
	case <-ctx.Done():
		return
	}
	d.mu.Lock()
	if ctx.Err() != nil || d.superseded || d.closed {
		d.mu.Unlock()
		return
	}
	d.departure.over = true
	var last []*front.Listener
	for address, p := range d.listeners {
		if p.listener != nil {
			last = append(last, p.listener)
		}
		d.listeners[address] = &listenState{}
	}
	d.updateWays()
	d.probes.Changed()
	d.mu.Unlock()
	done := make(chan struct{})
	for _, l := range last {
		go func() { l.CloseGracefully(); done <- struct{}{} }()
	}
	for range last {
		<-done
	}
	busy, cancel := context.WithTimeout(ctx, idleTime)
	defer cancel()
	if d.server.Drained(busy) == nil {
		return
	}
	go d.closeIdle(ctx)
}

// differsOnlyInLeaving reports whether two configurations are the same, apart from the attribute "leaving".
func differsOnlyInLeaving(a, b sdk.ConfigureRequest) bool {
	for _, req := range []*sdk.ConfigureRequest{&a, &b} {
		var values map[string]json.RawMessage
		if len(req.Config) > 0 && json.Unmarshal(req.Config, &values) != nil {
			return false
		}
		delete(values, "leaving")
		req.Config = nil
		if len(values) > 0 {
			req.Config, _ = json.Marshal(values) // it was just decoded
		}
	}
	return sameConfiguration(a, b)
}

func decodeDeparture(c *targetConfig) (front.Departure, time.Duration, error) {
	out := front.Departure{CheckPath: c.CheckPath, Leaving: c.Leaving}
	if c.CheckPath != "" && (!strings.HasPrefix(c.CheckPath, "/") || strings.ContainsAny(c.CheckPath, "?# ")) {
		return out, 0, sdk.InvalidConfig("check_path", "%q is not a path (example: /instar-check)", c.CheckPath)
	}
	grace, err := time.ParseDuration(c.CheckGrace)
	if err != nil || grace < 0 || grace > maxCheckGrace {
		return out, 0, sdk.InvalidConfig("check_grace", "%q is not a duration from 0s to %s (example: 10s)",
			c.CheckGrace, maxCheckGrace)
	}
	return out, grace, nil
}

// maxCheckGrace bounds how long a node waits for the balancers in front.
const maxCheckGrace = 5 * time.Minute
