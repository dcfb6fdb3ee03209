package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/cluster"
	"github.com/instarhq/instar/core/node/relay"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/plugins/traffic/relay/plan"
	"github.com/instarhq/instar/sdk"
)

// startRelay starts to track which instances of other nodes this node needs, and which of its instances others need.
// The relay itself is a driver. It is configured when the cluster has a member on another machine.
func (d *Daemon) startRelay(context.Context) error {
	loopback, err := relay.Loopback()
	if err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(d.member.address)
	if err != nil {
		return fmt.Errorf("cluster address: %w", err)
	}
	d.relay = relay.New(relay.Config{
		Node: d.cfg.Node, Loopback: loopback, Host: host, State: d.state, Open: d.openRelay,
		Driver:  func() (sdk.Traffic, error) { return d.host.Traffic(plan.Driver, plan.Target) },
		Targets: func() []core.Target { return d.host.Targets() }, Logger: d.log.Named("relay"),
		IPs: d.relayIPs,
	})
	d.background("relay", d.relay.Run)
	return nil
}

// relayIPs returns the IPs that the relay uses instead of host names, so that it needs no DNS. It resolves a name with
// several IPs itself for as long as that works.
func (d *Daemon) relayIPs() map[string]string {
	ips := map[string]string{}
	for name, host := range d.mesh.Hosts() {
		hasChoice := host.HasSeveral && host.Failure == nil
		if host.IP.IsValid() && !hasChoice {
			ips[name] = host.IP.String()
		}
	}
	return ips
}

// relayTarget returns the target of the relay.
func (d *Daemon) relayTarget() (datadir.Target, error) {
	config, err := json.Marshal(plan.Settings{
		Identity: cluster.IdentityDir(d.cfg.DataDir), Listen: d.cfg.Membership.Relay,
	})
	if err != nil {
		return datadir.Target{}, fmt.Errorf("configuration of the relay: %w", err)
	}
	return datadir.Target{Kind: core.DriverTraffic, Driver: plan.Driver, Name: plan.Target, Config: config}, nil
}

func isRelay(t datadir.Target) bool { return t.Kind == core.DriverTraffic && t.Driver == plan.Driver }

// formerRelay returns the relay's target if the node had one before this start, so that the host reconnects to its
// process.
func (d *Daemon) formerRelay() []datadir.Target {
	record, err := d.dir.ReadNode()
	if err != nil || d.cfg.Membership == nil || !slices.ContainsFunc(record.Targets, isRelay) {
		return nil
	}
	target, err := d.relayTarget()
	if err != nil {
		return nil
	}
	return []datadir.Target{target}
}

// openRelay configures the relay.
func (d *Daemon) openRelay(ctx context.Context) error {
	target, err := d.relayTarget()
	if err != nil {
		return err
	}
	return d.openOwn(ctx, target)
}

// openOwn opens a target that is not in the configuration, and notes it for a teardown.
func (d *Daemon) openOwn(ctx context.Context, target datadir.Target) error {
	if err := d.noteOwn(target); err != nil { // before the process exists
		return err
	}
	return d.host.Open(ctx, driverhost.TargetConfig(target))
}

// noteOwn records a target with its latest configuration.
func (d *Daemon) noteOwn(target datadir.Target) error {
	d.recording.Lock()
	defer d.recording.Unlock()
	record, err := d.dir.ReadNode()
	if err != nil {
		return err
	}
	at := slices.IndexFunc(record.Targets, func(t datadir.Target) bool {
		return t.Kind == target.Kind && t.Driver == target.Driver && t.Name == target.Name
	})
	var noted bytes.Buffer
	switch {
	case at < 0:
		record.Targets = append(record.Targets, target)
	case json.Compact(&noted, record.Targets[at].Config) == nil && bytes.Equal(noted.Bytes(), target.Config):
		return nil
	default:
		record.Targets[at] = target
	}
	return d.dir.WriteNode(record)
}
