package bridge

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// device is a network interface.
type device struct {
	name     string
	kind     string // "bridge", "veth", "tun"; empty for hardware
	master   uint32 // the index of its bridge; 0: none
	public   bool   // one of its ports leads to other machines
	machines bool   // one of its ports leads to a virtual machine
}

// readNetworks asks the kernel for the addresses of the private bridges.
func readNetworks() ([]network, error) {
	devices, err := readDevices()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	var networks []network
	err = dump(unix.RTM_GETADDR, unix.RTM_NEWADDR, unix.SizeofIfAddrmsg, func(header, attributes []byte) {
		d := devices[binary.NativeEndian.Uint32(header[4:])]
		address, ok := netip.AddrFromSlice(attribute(attributes, unix.IFA_ADDRESS))
		// Each interface has the same link-local network, so such an address does not say where a client is.
		if ok && d != nil && d.kind == "bridge" && !d.public && (address.Is4() || !address.IsLinkLocalUnicast()) {
			networks = append(networks, network{
				name: d.name, prefix: netip.PrefixFrom(address, int(header[1])), machines: d.machines,
			})
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the addresses of the network interfaces: %w", err)
	}
	return networks, nil
}

// readDevices returns the network interfaces by index.
func readDevices() (map[uint32]*device, error) {
	devices := map[uint32]*device{}
	err := dump(unix.RTM_GETLINK, unix.RTM_NEWLINK, unix.SizeofIfInfomsg, func(header, attributes []byte) {
		kind := attribute(attribute(attributes, unix.IFLA_LINKINFO), unix.IFLA_INFO_KIND)
		d := &device{kind: strings.TrimSuffix(string(kind), "\x00")}
		d.name = unix.ByteSliceToString(attribute(attributes, unix.IFLA_IFNAME))
		if master := attribute(attributes, unix.IFLA_MASTER); len(master) == 4 {
			d.master = binary.NativeEndian.Uint32(master)
		}
		devices[binary.NativeEndian.Uint32(header[4:])] = d
	})
	for _, port := range devices {
		bridge := devices[port.master]
		if bridge == nil {
			continue
		}
		switch port.kind {
		case "veth", "netkit", "dummy":
		case "tun":
			bridge.machines = true
		default:
			bridge.public = true
		}
	}
	return devices, err
}

// dump sends a request of rtnetlink(7), and calls each for the messages of one type.
func dump(request int, answer uint16, headerSize int, each func(header, attributes []byte)) error {
	data, err := syscall.NetlinkRIB(request, unix.AF_UNSPEC)
	if err != nil {
		return err
	}
	messages, err := syscall.ParseNetlinkMessage(data)
	for _, m := range messages {
		if m.Header.Type == answer && len(m.Data) >= headerSize {
			each(m.Data[:headerSize], m.Data[headerSize:])
		}
	}
	return err
}

// attribute returns the value of an attribute in a list; nil if there is none.
func attribute(list []byte, kind uint16) []byte {
	for len(list) >= unix.SizeofRtAttr {
		size := int(binary.NativeEndian.Uint16(list))
		if size < unix.SizeofRtAttr || size > len(list) {
			break
		}
		if binary.NativeEndian.Uint16(list[2:])&^unix.NLA_F_NESTED == kind {
			return list[unix.SizeofRtAttr:size]
		}
		aligned := (size + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
		list = list[min(aligned, len(list)):]
	}
	return nil
}
