package keepalived

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/instarhq/instar/plugins/traffic/keepalived/vrrp"
	"github.com/instarhq/instar/sdk/kit/durable"
)

// links has the kernel's index of interfaces, by name. An interface that is created again gets another one.
type links map[string]int

// readLinks returns the interfaces of some addresses. The error names those that are not connected.
func readLinks(addresses []vrrp.Address, interfaces map[netip.Addr]string) (links, error) {
	found := links{}
	var errs []error
	for _, a := range addresses {
		link, err := net.InterfaceByName(interfaces[a.Source])
		if err != nil {
			continue // render names it
		}

		found[link.Name] = link.Index
		if link.Flags&net.FlagRunning == 0 {
			errs = append(errs, fmt.Errorf("this node cannot hold %s: interface %s is not connected", a.IP, link.Name))
		}
	}
	return found, errors.Join(errs...)
}

// followLinks ends a keepalived whose interface was created again, as after the restart of a VLAN or a bond. That
// keepalived logs that it is a backup, but never takes an address again, and ignores SIGTERM.
func (p process) followLinks(ctx context.Context, current links) error {
	known := links{}
	_ = durable.ReadJSON(p.file(linksFile), &known) // without the file none is known

	isChanged, isReplaced := false, false
	for name, index := range current {
		if known[name] != index {
			isChanged, isReplaced = true, isReplaced || known[name] != 0
		}
		known[name] = index
	}
	if !isChanged {
		return nil
	}

	if isReplaced {
		if err := p.stop(ctx, syscall.SIGKILL); err != nil {
			return err
		}
		// Otherwise a full disk would end each successor, too.
		if err := os.Remove(p.file(linksFile)); err != nil {
			return err
		}
	}
	return durable.WriteJSON(p.file(linksFile), known)
}
