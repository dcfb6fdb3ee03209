package relay

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"time"

	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk"
)

// adoptPlan reads the plan that the driver has had since before this start of instard.
func (r *Relay) adoptPlan(ctx context.Context, driver sdk.Traffic) error {
	seen, err := driver.Observe(ctx, plan.Route)
	if err != nil && sdk.CodeOf(err) != sdk.CodeNotFound {
		return err
	}
	r.generation, r.isAdopted, r.isSent, r.since = max(r.generation, seen.Generation), true, false, plan.Since
	for _, pool := range seen.Pools {
		for _, e := range pool.Endpoints {
			if remote, ok := plan.ParseID(e.ID); ok {
				inst, _ := state.Instances.Get(r.cfg.State.View(), remote.Instance)
				remote.Node = inst.Node
				r.planned.adopt(remote)
			}
		}
	}
	return nil
}

// applyPlan sends the changes of the plan to the driver. It sends the whole plan if the driver does not take them.
func (r *Relay) applyPlan(ctx context.Context, driver sdk.Traffic) error {
	change := r.planned.takeChange()
	for id := range change.Reaches {
		r.awaited[id] = true
	}
	if r.isSent && (len(change.IDs) == 0 || send(ctx, r, driver, plan.Changes, change) == nil) {
		return nil
	}
	err := send(ctx, r, driver, plan.Route, r.members.With(r.planned.Endpoints))
	r.isSent = err == nil
	if sdk.CodeOf(err) == sdk.CodeConflict {
		r.isAdopted = false // the next sync reads the driver's generation
	}
	return err
}

// send never uses a generation twice, because a call that fails may have had its effect.
func send[T plan.Plan | plan.Change](ctx context.Context, r *Relay, driver sdk.Traffic, route string, content T) error {
	config, err := json.Marshal(content)
	if err != nil {
		return fmt.Errorf("encode the relay's plan: %w", err)
	}
	r.generation++
	r.appliedAt = time.Now()
	return driver.Apply(ctx, sdk.Route{ID: route, Generation: r.generation, Protocol: sdk.ProtocolTCP, Config: config})
}

// observe returns what has changed since the last call, or everything.
func (r *Relay) observe(ctx context.Context, driver sdk.Traffic) (sdk.Observation, error) {
	seen, err := driver.Observe(ctx, r.since)
	if err == nil {
		r.since = seen.Route
	} else if sdk.CodeOf(err) == sdk.CodeNotFound { // a driver of an earlier version
		r.since = plan.Since
		seen, err = driver.Observe(ctx, plan.Route)
	}
	if sdk.CodeOf(err) == sdk.CodeNotFound || err == nil && seen.Generation != r.generation {
		r.isSent = false // the driver has lost its state: the next sync applies the plan again
	}
	return seen, err
}

// reading is what an observation says.
type reading struct {
	address   string
	unreached map[string]string
	unblocked map[string]bool
	endpoints map[string]localEndpoint // the zero value: removed
	isPart    bool                     // other endpoints have not changed
}

func (r *Relay) parse(seen *sdk.Observation) reading {
	out := reading{endpoints: map[string]localEndpoint{}, unblocked: map[string]bool{}}
	for _, pool := range seen.Pools {
		out.isPart = out.isPart || pool.Revision == plan.PoolChanged
		for _, e := range pool.Endpoints {
			if node, ok := plan.ParseUnreached(e.ID); ok {
				if out.unreached == nil {
					out.unreached = map[string]string{}
				}
				out.unreached[node] = e.Reason
				out.unblocked[node] = e.Address == plan.PortAnswers
			} else if e.ID != plan.Inlet {
				out.endpoints[e.ID] = localEndpoint{e.Address, e.State == sdk.EndpointUp}
			} else if _, port, err := net.SplitHostPort(e.Address); err == nil {
				out.address = net.JoinHostPort(r.cfg.Host, port)
			}
		}
	}
	return out
}

// readEndpoints reads from the driver at which local addresses the endpoints of the plan are reached.
func (r *Relay) readEndpoints(ctx context.Context, driver sdk.Traffic) error {
	seen, err := r.observe(ctx, driver)
	if err != nil {
		return err
	}
	now := r.parse(&seen)
	r.mu.Lock()
	defer r.mu.Unlock()
	areSame := maps.Equal(now.unreached, r.unreached) && maps.Equal(now.unblocked, r.unblocked)
	if r.storeEndpoints(&now) || r.failure != nil || r.address != now.address || !areSame {
		r.unblocked = now.unblocked
		r.address, r.unreached, r.failure = now.address, now.unreached, nil
		r.notify()
	}
	awaited := map[string]bool{} // a new one, because a map never shrinks
	r.pending = false
	for id := range r.awaited {
		local, known := r.endpoints[id]
		if _, isPlanned := r.planned.Reaches[id]; isPlanned && !local.up {
			awaited[id], r.pending = true, r.pending || !known
		}
	}
	r.awaited = awaited
	return nil
}

// storeEndpoints reports whether an endpoint has changed. r.mu must be held.
func (r *Relay) storeEndpoints(now *reading) (isChanged bool) {
	if !now.isPart {
		for id := range r.endpoints {
			if _, exists := now.endpoints[id]; !exists {
				now.endpoints[id] = localEndpoint{}
			}
		}
	}
	for id, local := range now.endpoints {
		if r.endpoints[id] == local {
			continue
		}
		e, _ := plan.ParseID(id)
		r.endpoints[id], r.moved[e.Instance], r.awaited[id], isChanged = local, struct{}{}, true, true
		if local.address == "" {
			delete(r.endpoints, id)
		}
	}
	return isChanged
}
