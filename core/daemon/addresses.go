package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/node/addresses"
	"github.com/instarhq/instar/core/platform/datadir"
	"github.com/instarhq/instar/core/platform/driverhost"
	"github.com/instarhq/instar/core/platform/subnet"
	"github.com/instarhq/instar/core/platform/systemd"
	"github.com/instarhq/instar/core/state"
	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
)

// releaseLimit is how long a node that is no member any more waits for the end of keepalived.
const releaseLimit = 15 * time.Second

// startAddresses lets this node hold the floating addresses of the cluster.
func (d *Daemon) startAddresses(context.Context) error {
	node := &addresses.Node{
		Name: d.cfg.Node, State: d.state, Current: d.current, Heard: d.heard, IsStopping: d.shutdown.IsStopping,
		IsRelayStuck: d.relay.IsStuck, Configure: d.configureAddresses, Logger: d.log.Named("addresses"),
	}
	d.background("addresses", node.Run)
	return nil
}

// stopAddresses ends keepalived if this node is no member any more. Otherwise it goes on without instard.
func (d *Daemon) stopAddresses() error {
	member, known := state.Members.Get(d.state.View(), d.cfg.Node)
	select {
	case <-d.member.cluster.Left():
	default:
		if !known || member.State == core.MemberActive {
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseLimit)
	defer cancel()
	return d.configureAddresses(ctx, vrrp.Settings{})
}

// configureAddresses gives the driver its settings. It starts the driver with the first address.
func (d *Daemon) configureAddresses(ctx context.Context, settings vrrp.Settings) error {
	_, err := d.host.Traffic(vrrp.Driver, vrrp.Target)
	if core.IsNotFound(err) && len(settings.Addresses) == 0 {
		return nil
	}
	settings.Boot = systemd.BootID("/")
	lasting := settings
	lasting.PreferUntil, lasting.Leaving = 0, false
	if err := d.noteOwn(addressTarget(lasting)); err != nil { // a full disk must not keep the address here
		d.log.Warn("cannot record the floating addresses for the next start", "error", err)
	}
	return d.host.Open(ctx, driverhost.TargetConfig(addressTarget(settings)))
}

func addressTarget(settings vrrp.Settings) datadir.Target {
	config, _ := json.Marshal(settings) // none of its types can fail
	return datadir.Target{Kind: core.DriverTraffic, Driver: vrrp.Driver, Name: vrrp.Target, Config: config}
}

// formerAddresses returns the driver's target if the node had addresses before this start, so that they stay.
func (d *Daemon) formerAddresses() []datadir.Target {
	record, err := d.dir.ReadNode()
	if err != nil || d.cfg.Membership == nil {
		return nil
	}
	return slices.DeleteFunc(record.Targets, func(t datadir.Target) bool {
		var settings vrrp.Settings
		return t.Driver != vrrp.Driver || t.Name != vrrp.Target || json.Unmarshal(t.Config, &settings) != nil ||
			len(settings.Addresses) == 0
	})
}

// checkAddress finds out whether this node could hold an IP.
func (d *Daemon) checkAddress(ctx context.Context, ip netip.Addr) core.AddressCheck {
	if _, err := vrrp.Program(); err != nil {
		return core.AddressCheck{Unable: err.Error()}
	}
	if !slices.ContainsFunc(d.host.Drivers(), func(driver core.Driver) bool { return driver.Name == vrrp.Driver }) {
		return core.AddressCheck{Unable: "a driver is missing: install instar-traffic-keepalived beside instard"}
	}
	if subnet.Has(ip) {
		return core.AddressCheck{UsedBy: "node " + d.cfg.Node}
	}
	hardware, err := subnet.Neighbour(ctx, ip)
	if err != nil {
		return core.AddressCheck{Unable: fmt.Sprintf("it cannot check that %s is free: %v", ip, err)}
	}
	if hardware != "" {
		return core.AddressCheck{UsedBy: "the machine with the hardware address " + hardware}
	}
	api, err := net.ResolveTCPAddr("tcp", d.cfg.Listen)
	isServed := err == nil && d.cfg.Listen != "" && (api.IP == nil || api.IP.IsUnspecified() || isBeside(api, ip))
	return core.AddressCheck{API: isServed}
}

// isBeside reports whether the API listens in the subnet of an IP. Only then it listens at that IP, too: an API in a
// private network must not appear at a public address.
func isBeside(api *net.TCPAddr, ip netip.Addr) bool {
	return subnet.Contains(api.AddrPort().Addr().Unmap(), ip)
}

// serveAtAddresses lets the API listen at the floating addresses, also while other nodes hold them.
func (d *Daemon) serveAtAddresses(ctx context.Context) error {
	watch := d.state.Watch(core.KindAddress, core.KindNode)
	defer watch.Stop()
	api := d.address.(*net.TCPAddr)
	for {
		var at []netip.AddrPort
		for _, text := range state.AddressIPs(d.state.View()) {
			ip, _ := netip.ParseAddr(text) // no subnet contains an invalid one
			if isBeside(api, ip) {
				at = append(at, netip.AddrPortFrom(ip, api.AddrPort().Port()))
			}
		}
		if err := d.server.AlsoAt(ctx, at); err != nil {
			d.log.Warn("the API does not listen at a floating address", "error", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-watch.Changed():
			watch.Take()
		}
	}
}
