package docker

import (
	"context"
	"maps"
	"time"

	"github.com/moby/moby/client"

	"github.com/instarhq/instar/sdk"
)

const (
	// probeEvery is how often the engine is pinged.
	probeEvery = 5 * time.Second
	// pingTimeout is the timeout of a ping.
	pingTimeout = 3 * time.Second
)

// Probe implements shell.Target.
func (t *target) Probe(ctx context.Context, report func(sdk.Health) error) error {
	return t.Probes.Probe(ctx, probeEvery, t.health, report)
}

// health pings the engine. If it does not answer, its last known attributes are still reported.
func (t *target) health(ctx context.Context) sdk.Health {
	err := t.ping(ctx, pingTimeout)
	a := t.engineInfo()
	if err == nil && a.attributes == nil {
		// Without the node's address, the daemon would give containers the addresses of its loopback interface.
		a, err = t.currentEngineInfo(ctx)
	}
	h := sdk.Health{Healthy: err == nil, Capacity: a.capacity, Attributes: maps.Clone(a.attributes)}
	if h.Attributes == nil {
		h.Attributes = map[string]string{}
	}
	at := t.engine.currentEndpoint()
	h.Attributes["endpoint"], h.Attributes["address"] = at.url, at.address.String()
	if !at.address.IsLoopback() {
		h.Attributes[sdk.OpenAddress] = at.address.String()
	}
	if why := t.whyNoProjects(); why != "" {
		h.Attributes[sdk.UnsupportedProjects] = why
	}
	t.mu.RLock()
	if own := t.config.NodeAddress; own.IsValid() && own.String() != h.Attributes[sdk.NodeAddress] {
		delete(h.Attributes, sdk.NodeAddressOnDemand)
		h.Attributes[sdk.NodeAddress] = own.String()
	}
	t.mu.RUnlock()
	if err != nil {
		h.Reason = err.Error()
		return h
	}
	t.connection.retryIfDown()
	if !a.known {
		t.readEngineInfoSoon()
	}
	return h
}

func (t *target) ping(ctx context.Context, limit time.Duration) error {
	return t.engine.call(ctx, limit, "ping", func(ctx context.Context, api *client.Client) error {
		_, err := api.Ping(ctx, client.PingOptions{})
		return err
	})
}
