package lab

import (
	"context"
	"strconv"
)

// PrivateAddress is the IP address of host i in the network of AddPrivateNetwork.
func (l *Lab) PrivateAddress(i int) string { return "10.178.0." + strconv.Itoa(i) }

// AddPrivateNetwork gives each host the card eth1, at a second switch that the clients do not reach. Cut and Unplug do
// not affect it.
func (l *Lab) AddPrivateNetwork(ctx context.Context) error {
	switches := l.prefix + "sw"
	steps := [][]string{{"-n", switches, "link", "add", "br1", "up", "type", "bridge"}}
	for i := 1; i <= l.hosts; i++ {
		name, port := l.namespace(i), "q"+strconv.Itoa(i)
		steps = append(steps,
			[]string{"-n", switches, "link", "add", port, "type", "veth", "peer", "name", "eth1", "netns", name},
			[]string{"-n", switches, "link", "set", port, "master", "br1", "up"},
			[]string{"-n", name, "addr", "add", l.PrivateAddress(i) + "/24", "dev", "eth1"},
			[]string{"-n", name, "link", "set", "eth1", "up"})
	}

	for _, args := range steps {
		if err := ip(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}
