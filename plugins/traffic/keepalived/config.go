package keepalived

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/zclconf/go-cty/cty"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk"
)

var targetSchema = sdk.Schema{
	{
		Name: "addresses", Type: cty.List(cty.Object(map[string]cty.Type{
			"ip": cty.String, "router_id": cty.Number, "source": cty.String, "peers": cty.List(cty.String),
		})),
		Doc: "The floating addresses, each with the IP of this node in its subnet and those of the other nodes.",
	},
	{
		Name: "probes", Type: cty.List(cty.Object(map[string]cty.Type{"address": cty.String, "http": cty.Bool})),
		Doc: "One listener of each data plane of this node. If one fails, another node takes the addresses.",
	},
	{Name: "yield", Type: cty.Bool, Doc: "This node is drained, so a node that is not takes the addresses."},
	{Name: "outdated", Type: cty.Bool, Doc: "This node lacks current routes, so one that has them takes the addresses."},
	{Name: "leaving", Type: cty.Bool, Doc: "The listeners of this node will close, so any other takes the addresses."},
	{Name: "boot", Type: cty.String, Doc: "The boot id of the machine. After the next boot, these settings are void."},
	{
		Name: "prefer_until", Type: cty.Number,
		Doc: "Until this Unix time, this node takes the addresses from nodes that have lost contact with the cluster.",
	},
}

func checkSettings(s *vrrp.Settings) error {
	for i, a := range s.Addresses {
		at := fmt.Sprintf("addresses[%d]", i)
		isUnfit := func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() || ip.Zone() != "" || ip.Is4() != a.IP.Is4() }
		switch {
		case isUnfit(a.IP) || isUnfit(a.Source) || slices.ContainsFunc(a.Peers, isUnfit):
			return sdk.InvalidConfig(at, "ip, source and peers must be unicast addresses, either all IPv4 or all IPv6")
		case a.RouterID < 1 || a.RouterID > 255:
			return sdk.InvalidConfig(at+".router_id", "it must be from 1 to 255")
		}
	}
	return nil
}

// isOfEarlierBoot reports whether settings are too old to use: the other nodes may have removed this one since.
func isOfEarlierBoot(s *vrrp.Settings) bool {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return err == nil && s.Boot != "" && s.Boot != strings.TrimSpace(string(boot))
}

// penalty returns what keepalived subtracts from the priority of this node. Each reason outweighs all smaller ones
// together. Nodes in the same condition are equal, and an equal never takes an address from its holder.
func penalty(s *vrrp.Settings, isServing bool, now time.Time) int {
	sum := 0
	for i, applies := range []bool{s.Yield, now.Unix() >= s.PreferUntil, s.Outdated, s.Leaving, !isServing} {
		if applies {
			sum += 5 << i
		}
	}
	return sum
}

const configHead = `# instar writes this file, and replaces every change.
global_defs {
  router_id instar
  vrrp_version 3
}
track_file penalty {
  file "%s"
  weight -1
}
`

// Two backups take over at the same moment, and neighbours may learn the loser. So the winner repeats its announcement.
// The address has no subnet, so that the machine never uses it as the source of its own connections.
const configInstance = `vrrp_instance instar_%[1]s {
  state BACKUP
  interface %[2]s
  virtual_router_id %[3]d
  priority 200
  advert_int 0.25
  garp_master_delay 1
  garp_master_refresh 1
  higher_prio_send_advert true
  unicast_src_ip %[4]s
  check_unicast_src
  unicast_peer {
    %[5]s
  }
  virtual_ipaddress {
    %[1]s/%[6]d
  }
  track_file {
    penalty
  }
}
`

// render returns the configuration of keepalived; empty: it has nothing to do. An address without an interface is left
// out, and named in the error.
func render(addresses []vrrp.Address, interfaces map[netip.Addr]string, penaltyPath string) (string, error) {
	var text strings.Builder
	var errs []error
	for _, a := range addresses {
		if interfaces[a.Source] == "" {
			errs = append(errs, fmt.Errorf("this node cannot hold %s: no interface has %s", a.IP, a.Source))
			continue
		}
		var peers []string
		for _, peer := range a.Peers {
			peers = append(peers, peer.String())
		}
		if len(peers) == 0 { // an empty list would mean multicast
			peers = []string{a.Source.String()}
		}
		fmt.Fprintf(&text, configInstance,
			a.IP, interfaces[a.Source], a.RouterID, a.Source, strings.Join(peers, "\n    "), a.IP.BitLen())
	}
	if text.Len() == 0 {
		return "", errors.Join(errs...)
	}
	return fmt.Sprintf(configHead, penaltyPath) + text.String(), errors.Join(errs...)
}

// readInterfaces returns the name of the interface of each IP of this machine.
func readInterfaces() (map[netip.Addr]string, error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	names := map[netip.Addr]string{}
	for _, one := range all {
		addresses, err := one.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the addresses of %s: %w", one.Name, err)
		}
		for _, address := range addresses {
			prefix, err := netip.ParsePrefix(address.String())
			if err == nil {
				names[prefix.Addr()] = one.Name
			}
		}
	}
	return names, nil
}
