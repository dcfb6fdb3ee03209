package restore

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/platform/subnet"
)

// addressProbes is how often an IP must not answer. Together they take longer than the move of an address.
const addressProbes = 3

// pauseAddresses returns the writes that pause the floating addresses which other machines may hold. The restored
// cluster may be a trial beside the original, whose customers must not get its old data.
func (n *Node) pauseAddresses(ctx context.Context, snapshot Lister) ([]core.Op, error) {
	restored, err := decodeAll[core.Address](ctx, snapshot, core.KindAddress)
	if err != nil {
		return nil, err
	}
	current, err := decodeAll[core.Address](ctx, n.Store, core.KindAddress)
	if err != nil {
		return nil, err
	}

	var probing sync.WaitGroup
	for i := range restored {
		a := &restored[i]
		if own := slices.IndexFunc(current, func(c core.Address) bool { return c.IP == a.IP }); own >= 0 {
			a.Paused = current[own].Paused
			continue
		}
		probing.Go(func() { a.Paused = n.whyNotFree(ctx, a.IP) })
	}
	probing.Wait()

	return putAll(core.KindAddress, restored, func(a *core.Address) string { return a.Name })
}

// whyNotFree returns why this cluster must not take an IP by itself; empty: it may.
func (n *Node) whyNotFree(ctx context.Context, text string) string {
	ip, _ := netip.ParseAddr(text) // no subnet contains an invalid one
	if n.Address == "" {
		return "a standalone node holds no address"
	}
	if subnet.Has(ip) { // keepalived has outlived the data directory
		return ""
	}

	for range addressProbes {
		hardware, err := subnet.Neighbour(ctx, ip)
		if err != nil {
			return fmt.Sprintf("node %s could not check that it is free: %v", n.Name, err)
		}
		if hardware != "" {
			return "another machine (" + hardware + ") answered at its IP"
		}
	}
	return ""
}
