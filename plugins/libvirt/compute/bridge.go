package compute

import (
	"slices"
	"strings"
	"syscall"

	"libvirt.org/go/libvirtxml"
)

// lostBridge returns the bridge that a running machine is disconnected from, or "". A network or bridge that is
// stopped and started again has lost its guests, and their definitions do not show that.
func (m *machine) lostBridge() string {
	for _, i := range m.definition.Devices.Interfaces {
		bridge := bridgeOf(i.Source)
		if bridge == "" || i.Target == nil {
			continue
		}
		if isDetached(i.Target.Dev) {
			return bridge
		}
	}
	return ""
}

func bridgeOf(source *libvirtxml.DomainInterfaceSource) string {
	switch {
	case source != nil && source.Network != nil:
		return source.Network.Bridge
	case source != nil && source.Bridge != nil:
		return source.Bridge.Bridge
	}
	return ""
}

// isDetached reports whether a network device certainly exists, and belongs to no bridge. It asks netlink, because /sys
// may show another network namespace.
func isDetached(device string) bool {
	table, err := syscall.NetlinkRIB(syscall.RTM_GETLINK, syscall.AF_UNSPEC)
	if err != nil {
		return false
	}
	links, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return false
	}

	isName := func(a syscall.NetlinkRouteAttr) bool {
		return a.Attr.Type == syscall.IFLA_IFNAME && strings.TrimRight(string(a.Value), "\x00") == device
	}
	isBridge := func(a syscall.NetlinkRouteAttr) bool { return a.Attr.Type == syscall.IFLA_MASTER }
	for _, link := range links {
		attributes, err := syscall.ParseNetlinkRouteAttr(&link)
		if err == nil && slices.ContainsFunc(attributes, isName) {
			return !slices.ContainsFunc(attributes, isBridge)
		}
	}
	return false
}
