package filter

import (
	"net/netip"
	"slices"

	"github.com/instarhq/instar/sdk"
)

func allow(f *sdk.Filters) step {
	forbidden := Text(403, "this address is not allowed")
	return func(p *Passage) *Answer {
		if slices.ContainsFunc(f.Allow, func(network netip.Prefix) bool { return network.Contains(p.Client) }) {
			return nil
		}
		return forbidden
	}
}
