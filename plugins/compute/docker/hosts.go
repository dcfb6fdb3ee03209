package docker

import (
	"maps"
	"slices"

	"github.com/instarhq/instar/sdk"
)

// extraHosts returns the entries for the hosts file of a container. Their addresses work only if its packets arrive at
// this machine through a bridge.
func (t *target) extraHosts(p *plan) (entries []string, _ error) {
	if len(p.spec.Hosts) == 0 {
		return nil, nil
	}
	refused := func(where string) error {
		return sdk.InvalidConfig("names", "they do not work %s; %s", where, sdk.InsteadOfNames)
	}
	switch {
	case p.cfg.firstNetwork() == networkNone:
		return nil, sdk.InvalidConfig("names", "a container without a network cannot call other services")
	case p.cfg.firstNetwork() == networkHost:
		return nil, refused("in the network host")
	case !t.isLocal():
		return nil, refused("with a remote engine")
	case t.engineInfo().rootless:
		return nil, refused("with a rootless engine")
	}
	for _, name := range slices.Sorted(maps.Keys(p.spec.Hosts)) {
		entries = append(entries, name+":"+p.spec.Hosts[name])
	}
	return entries, sdk.CheckHosts(p.spec.Hosts)
}
