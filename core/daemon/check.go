package daemon

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/node/hostcheck"
)

// Check finds what is missing or in the way on this machine for a configuration. It does not write to the data
// directory.
func Check(ctx context.Context, cfg Config) ([]hostcheck.Finding, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}
	node := hostcheck.Node{
		DataDir: cfg.DataDir, Volumes: slices.Concat(cfg.Volumes, slices.Sorted(maps.Keys(cfg.ReservedVolumes))),
	}
	node.Listeners = []hostcheck.Listener{{Name: "api", Address: cfg.Listen}, {Name: "telemetry", Address: cfg.Metrics}}
	if m := cfg.Membership; m != nil {
		node.Listeners = append(node.Listeners,
			hostcheck.Listener{Name: "cluster", Address: m.Listen, ForMembers: true}, hostcheck.Listener{
				Name: "relay", Address: m.Relay, ForMembers: true,
			})
		node.Peers = slices.Clone(m.Peers)
	}
	node.Listeners = slices.DeleteFunc(node.Listeners, func(l hostcheck.Listener) bool { return l.Address == "" })
	if record, _ := cluster.LoadRecord(cfg.DataDir); record != nil { // only root can read it
		delete(record.Peers, record.Node)
		node.Peers = append(node.Peers, slices.Sorted(maps.Values(record.Peers))...)
	}
	var drivers []core.Driver
	drivers, node.DriverError = validateTargets(ctx, cfg)
	for _, t := range cfg.Targets {
		node.Targets = append(node.Targets, hostcheck.Target{
			Driver: t.Driver, Name: t.Name, Config: withDefaults(t, drivers),
		})
	}
	return hostcheck.Run(ctx, node), nil
}

// withDefaults returns the attributes of a target, as far as they are valid.
func withDefaults(t Target, drivers []core.Driver) map[string]json.RawMessage {
	config := map[string]json.RawMessage{}
	for _, d := range drivers {
		for _, attribute := range d.Target {
			if d.Kind == t.Kind && d.Name == t.Driver {
				config[attribute.Name] = attribute.Default
			}
		}
	}
	if t.Decode != nil {
		if data, err := t.Decode(nil, false); err == nil {
			_ = json.Unmarshal(data, &config) // Decode has made it
		}
	}
	return config
}
